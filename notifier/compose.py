"""Fill the templates of a notice: subject, text and HTML.

A site can replace each file by its own. Templates run in Jinja's sandbox, and a name that nobody gives is an error.
"""

from __future__ import annotations

import re
import traceback
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from functools import lru_cache
from pathlib import Path
from typing import Any

import css_inline
import jinja2
import jinja2.meta
import jinja2.nodes
from jinja2.sandbox import ImmutableSandboxedEnvironment

from messages.errors import Malformed, Misconfigured
from messages.files.text import text_of
from messages.values.role_titles import role_title
from notifier.catalog import TEMPLATES, Template
from notifier.styles import mail_styles
from notifier.template_variables import ROWS_SHOWN, brief, is_quotable, joined, listed, one_line, short_id

_FAILURES = (jinja2.TemplateError, ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
"""What a site's own template may raise, because it contains expressions."""
_MACRO = re.compile(r"\{%-?\s*macro\s+(\w+)")
_CONTENT = re.compile(r'(<(?i:style)[^<]*|>\s*+(?=[^<])|="(?=http))([^<>"]*)')
"""The beginning of a text or link, and its content. A style sheet matches without content, so that it stays as it is."""
_PLACE = "\ue000"  # a character for private use
_FROM_LAYOUT = {"audience", "disclaimer", "subject", "notice"}


class Composer:
    """Fills templates of the package, or those of a site's own folder.

    Args:
        overrides: a folder with the same structure as ``templates/``. Its files replace those of the package.
        page: returns the address of a page.
        programme: what all templates may use, such as ``contact_phone``.
    """

    def __init__(self, overrides: Path | None, *, page: Callable[..., str], **programme: str) -> None:
        if overrides is not None and not overrides.is_dir():
            raise Misconfigured("the folder of the programme's own e-mail templates does not exist")
        self._overrides = overrides
        loader = _AnyEncodingLoader([TEMPLATES] if overrides is None else [overrides, TEMPLATES], encoding="latin-1")
        self._text, self._html = _environment(loader, is_html=False), _environment(loader, is_html=True)
        for environment in (self._text, self._html):
            environment.globals.update(programme, page=page, rows_shown=ROWS_SHOWN, styles=mail_styles())
            environment.filters.update(
                brief=brief, joined=joined, listed=listed, short_id=short_id, role_title=role_title
            )
            environment.tests.update(quotable=is_quotable)

    def subject(self, template: Template, facts: Mapping[str, object]) -> str:
        """Return the subject on one line."""
        return one_line(self._filled(self._text, _file(template, "subject.txt"), facts))

    def text(self, template: Template, facts: Mapping[str, object], **frame: str) -> str:
        """Return the text in its layout. ``frame`` is what the layout shows besides the facts."""
        return self._filled(self._text, "layout.txt", {**facts, **frame, "notice": _file(template, "body.txt")})

    def html(self, template: Template, facts: Mapping[str, object], **frame: str) -> str:
        """Return the HTML in its layout."""
        page = self._filled(self._html, "layout.html", {**facts, **frame, "notice": _file(template, "body.html")})
        return with_inline_styles(page)

    def _filled(self, environment: jinja2.Environment, file: str, facts: Mapping[str, object]) -> str:
        try:
            return environment.get_template(file).render(facts)
        except _FAILURES as error:
            raise _explained(error, file) from error

    def is_replaced(self, template: Template) -> bool:
        """Return whether the site has its own layout, or its own file for this notice."""
        files = (
            "layout.txt",
            "layout.html",
            *(_file(template, name) for name in ("subject.txt", "body.txt", "body.html")),
        )
        return self._overrides is not None and any((self._overrides / file).is_file() for file in files)

    def layout_mistakes(self) -> Iterator[str]:
        """Yield what is wrong with the two layouts."""
        yield from self._mistakes(self._text, "layout.txt", _FROM_LAYOUT)
        yield from self._mistakes(self._html, "layout.html", _FROM_LAYOUT)

    def mistakes(self, template: Template) -> Iterator[str]:
        """Yield what is wrong with the files of a notice, such as a name that is none of its facts."""
        facts = {fact.name for fact in template.facts}
        yield from self._mistakes(self._text, _file(template, "subject.txt"), facts)
        for environment, suffix in ((self._text, "txt"), (self._html, "html")):
            known = facts | _FROM_LAYOUT | self._macros(environment, f"layout.{suffix}")
            yield from self._mistakes(environment, _file(template, f"body.{suffix}"), known)

    def _mistakes(self, environment: jinja2.Environment, file: str, known: set[str]) -> Iterator[str]:
        assert environment.loader is not None
        try:
            environment.get_template(file)  # it names the file if something does not compile
            source, path, _ = environment.loader.get_source(environment, file)
            tree = environment.parse(source, file, path)
        except _FAILURES as error:
            yield str(_explained(error, file))
            return
        used = jinja2.meta.find_undeclared_variables(tree)
        if file.startswith("layout") and "notice" not in used:
            yield f"{path}: the line {{% include notice %}} is missing"
        if unknown := used - known - set(environment.globals):
            line = min(one.lineno for one in tree.find_all(jinja2.nodes.Name) if one.name in unknown)
            yield f"{path}, line {line}: it uses {', '.join(sorted(unknown))}, which is not a fact of the notice"

    def _macros(self, environment: jinja2.Environment, layout: str) -> set[str]:
        assert environment.loader is not None
        return set(_MACRO.findall(environment.loader.get_source(environment, layout)[0]))

    def useless_files(self) -> Iterator[str]:
        """Yield each file in the site's folder that replaces none. Its name is probably misspelt."""
        for file in sorted(self._overrides.rglob("*.*")) if self._overrides is not None else ():
            assert self._overrides is not None
            replaced = TEMPLATES / file.relative_to(self._overrides)
            if file.suffix == ".toml" or (file.suffix in (".txt", ".html") and not replaced.is_file()):
                yield f"{file}: it replaces nothing, because there is no such template"


def with_inline_styles(page: str) -> str:
    """Return the page with its styles in the elements, because mail programs ignore style sheets.

    This is slow, and most e-mails of a notice differ only in texts and links. So it is done once for each structure.
    """
    if _PLACE in page:
        return _styled.__wrapped__(page)
    parts = _CONTENT.split(page)
    contents = parts[2::3]
    parts[2::3] = [content and f"{_PLACE}{no}{_PLACE}" for no, content in enumerate(contents)]
    styled = _styled("".join(parts)).split(_PLACE)
    styled[1::2] = [contents[int(no)] for no in styled[1::2]]
    return "".join(styled)


@lru_cache(maxsize=256)  # each notice has a few structures
def _styled(page: str) -> str:
    return css_inline.inline(page, keep_at_rules=True, load_remote_stylesheets=False)


def _file(template: Template, name: str) -> str:
    return f"{template.name.replace('.', '/')}/{name}"


class _Sandbox(ImmutableSandboxedEnvironment):
    def make_globals(self, d: MutableMapping[str, Any] | None) -> MutableMapping[str, Any]:
        """Return a plain dictionary. Jinja's own chain of dictionaries takes a sixth of the time of an e-mail."""
        return {**self.globals, **(d or {})}


class _AnyEncodingLoader(jinja2.FileSystemLoader):
    """Reads templates as editors save them. Latin-1 lets Jinja open any file; the text comes from its bytes."""

    def get_source(self, environment: jinja2.Environment, template: str) -> tuple[str, str, Callable[[], bool]]:
        _, path, is_current = super().get_source(environment, template)
        try:
            return text_of(Path(path).read_bytes()), path, is_current
        except Malformed as error:
            raise jinja2.TemplateError(error.text) from None


def _environment(loader: jinja2.BaseLoader, *, is_html: bool) -> ImmutableSandboxedEnvironment:
    return _Sandbox(
        loader=loader, autoescape=is_html, undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True,
        auto_reload=False,
    )  # fmt: skip


def _explained(error: Exception, file: str) -> Misconfigured:
    """Name the file, the line and the reason. Python's own texts may contain a fact, so they are left out."""
    if isinstance(error, jinja2.TemplateSyntaxError):
        return Misconfigured(f"{error.filename}, line {error.lineno}: it does not compile: {error.message}")
    reason = one_line(str(error)) if isinstance(error, jinja2.TemplateError) else type(error).__name__
    frames = traceback.extract_tb(error.__traceback__)
    places = [f"{one.filename}, line {one.lineno}" for one in frames if one.filename.endswith((".txt", ".html"))]
    return Misconfigured(f"{places[-1] if places else file}: it fails: {reason}")
