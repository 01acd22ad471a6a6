"""Use pages by their visible labels, as a browser without scripts does."""

import re
from dataclasses import dataclass, field
from datetime import date
from html.parser import HTMLParser

_EMPTY = {"input", "meta", "link", "br", "hr", "img", "col", "wbr"}
_INLINE = {"a", "b", "span", "strong", "em", "i"}


@dataclass(eq=False)
class Node:
    tag: str
    attributes: dict
    parent: Node | None = field(default=None, repr=False)
    children: list = field(default_factory=list, repr=False)
    descendants: list = field(default_factory=list, repr=False)

    def all(self, *tags):
        return [one for one in self.descendants if one.tag in tags]

    @property
    def raw_text(self):
        text = "".join(child if isinstance(child, str) else child.raw_text for child in self.children)
        return text if self.tag in _INLINE | {"textarea"} else f" {text} "

    @property
    def text(self):
        return " ".join(self.raw_text.split())

    def get(self, name, default=""):
        return self.attributes.get(name) or default

    def around(self, tag):
        return self if self.tag == tag else self.parent.around(tag)


class _Parser(HTMLParser):
    def __init__(self, html):
        super().__init__()
        self.root = self.at = Node("", {})
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        node = Node(tag, dict(attrs), self.at)
        self.at.children.append(node)
        ancestor = self.at
        while ancestor is not None:
            ancestor.descendants.append(node)
            ancestor = ancestor.parent
        if tag not in _EMPTY:
            self.at = node

    def handle_endtag(self, tag):
        if tag not in _EMPTY:
            self.at = self.at.around(tag).parent

    def handle_data(self, data):
        self.at.children.append(data)


def _named(nodes, name):
    """Return the first node with this text, or else the first whose text begins with it."""
    found = [one for one in nodes if one.text == name] or [one for one in nodes if one.text.startswith(name)]
    assert found, f"no {name!r} among {[one.text for one in nodes]}"
    return found[0]


class Reader:
    """One browser. After each step it has ``status``, ``path``, ``title``, ``text`` (of <main>), ``errors`` and ``response``."""

    def __init__(self, client):
        self.client = client

    @property
    def html_without_tokens(self):
        """The page's HTML without the random values of its forms, which can contain any short text."""
        return re.sub(r'name="_(token|id|shown)" value="[^"]*"', "", self.response.text)

    async def open(self, address):
        return self._show(await self.client.get(address))

    async def follow(self, link):
        return await self.open(self.response.url.join(_named(self.page.all("a"), link).get("href")))

    async def press(self, button, answers=None):
        """Fill in the button's form and send it. See ``filled``."""
        return await self.send(self.filled(button, answers))

    async def send(self, filled):
        """Send what ``filled`` returned. Twice is a double click."""
        return self._show(await self.client.request(**filled))

    def filled(self, button, answers=None):
        """Return the request of a form. The answers are by label: text, date, option's label(s), True, or (file name, bytes)."""
        pressed = _named(self._buttons(), button)
        form, files = pressed.around("form"), {}
        for label, answer in (answers or {}).items():
            self._fill(form, label, answer, files)
        data = {}
        for one in [*form.all("input", "textarea", "select"), pressed]:
            is_off = one.get("type") in ("radio", "checkbox") and "checked" not in one.attributes
            if one.get("name") and one.get("type") != "file" and not is_off:
                data.setdefault(one.get("name"), []).append(self._value(one))
        url = self.response.url.join(form.get("action")).copy_with(fragment=None)
        if form.get("method") != "post":
            return {"method": "GET", "url": url, "params": data}
        return {"method": "POST", "url": url, "data": data, "files": files or None}

    def value(self, label):
        """Return what a field holds."""
        return self._value(self._input(_named(self.page.all("label"), label)))

    def error_at(self, label):
        """Return the error that stands at a field, or an empty text."""
        around = _named(self.page.all("label", "legend"), label).parent
        around = around.parent if around.get("class") == "option" else around
        return next((one.text.removeprefix("Error: ") for one in around.all("p") if one.get("class") == "error"), "")

    def _buttons(self):
        return [*self.main.all("button"), *self.page.all("button")]

    def _fill(self, form, label, answer, files):
        named = _named([*form.all("label"), *form.all("legend")], label)
        if named.tag == "legend" and (isinstance(answer, date) or named.parent.all("input")[0].get("inputmode")):
            parts = (answer.month, answer.day, answer.year) if isinstance(answer, date) else answer
            for one, part in zip(named.parent.all("input"), parts, strict=True):
                one.attributes["value"] = str(part)
        elif named.tag == "legend":
            for one in named.parent.all("input"):
                one.attributes.pop("checked", None)
            for option in [answer] if isinstance(answer, str) else answer:
                self._input(_named(named.parent.all("label"), option)).attributes["checked"] = ""
        elif (one := self._input(named)).get("type") == "file":
            files[one.get("name")] = answer
        elif isinstance(answer, bool):
            one.attributes.pop("checked", None)
            one.attributes |= {"checked": ""} if answer else {}
        else:
            one.attributes["value"] = _named(one.all("option"), answer).get("value") if one.tag == "select" else answer

    def _input(self, label):
        (found,) = [one for one in self.page.all("input", "textarea", "select") if one.get("id") == label.get("for")]
        return found

    def _value(self, one):
        if one.tag == "select" and "value" not in one.attributes:
            return next((option.get("value") for option in one.all("option") if "selected" in option.attributes), "")
        return one.attributes.get("value", one.raw_text if one.tag == "textarea" else "")

    def _show(self, response):
        self.response, self.status, self.path = response, response.status_code, response.url.path
        self.page = _Parser(response.text if "html" in response.headers.get("content-type", "") else "").root
        self.main = next(iter(self.page.all("main")), self.page)
        self.text = self.main.text
        self.title = next((one.text for one in self.page.all("h1")), "")
        self.errors = [
            one.text for box in self.main.all("div") if box.get("class") == "summary" for one in box.all("li")
        ]
        assert self.status != 500, "a page failed: see the captured log"
        return self
