"""A form: its questions, what the user typed, and each error at its field."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from starlette.datastructures import ImmutableMultiDict

from messages.answer import Answer
from messages.errors import Invalid, Transient, Unanswered
from messages.list import ListPage
from messages.message import Message
from workers.portal import wording
from workers.portal.fields import Field, Group, Mistake
from workers.portal.request_context import Visit
from workers.portal.sending import Refused

NOT_SENT = "Your form was not sent, because your session had ended or changed. Check it, and send it again."


class Form:
    """One form on a page. If the request posted it, its fields are read at once.

    Args:
        name: tells the forms of one page apart.
        initial: the values to show at first, by the names of the fields.
        errors: sentences for refusals that belong to no field, by code.
    """

    def __init__(
        self,
        visit: Visit,
        *parts: Field | Group,
        button: str = "Continue",
        name: str = "form",
        initial: Mapping[str, Any] | None = None,
        errors: Mapping[str, str] | None = None,
        is_dangerous: bool = False,
    ) -> None:
        self.parts, self.button, self.name, self.is_dangerous = parts, button, name, is_dangerous
        self.fields = {one.name: one for one in _flat(parts)}
        self.is_posted = visit.posted.get("_form") == name
        self.values: dict[str, Any] = {}
        """The value of each field by its name. None if it is empty."""
        self.errors: dict[str, str] = {}
        """The error of each field by its name. That of the whole form has an empty name."""
        self.refusal: Answer | None = None
        """The workers' answer, if they refused the last message."""
        self.is_unanswered = False
        """Whether RabbitMQ has the last message, and the workers have not answered it yet."""
        self.id = visit.new_form_id()
        self._visit, self._sentences = visit, errors or {}
        visit.forms.append(self)
        if self.is_posted:
            self.typed = visit.posted.texts
            self._read()
        elif visit.unsent.get("_form") == name:
            self.typed = visit.unsent.texts
            has_lost = any(part.widget in ("password", "file") for part in self.fields.values())
            self.fail(f"{NOT_SENT} We do not keep passwords and files." if has_lost else NOT_SENT)
        else:
            self.show(initial or {})

    def show(self, values: Mapping[str, Any]) -> None:
        """Show these values, by the names of the fields, in place of what was typed."""
        given = [(one, values.get(one.name)) for one in self.fields.values()]
        self.typed = ImmutableMultiDict(
            [pair for one, value in given if value is not None for pair in one.inputs(value)]
        )

    def is_used(self, group: Group) -> bool:
        """Return whether a field of the group has a value or an error."""
        filled = {name.partition("-")[0] for name, value in self.typed.multi_items() if value}
        return any(one.name in filled or one.name in self.errors for one in group.fields)

    @property
    def is_valid(self) -> bool:
        """Return whether the form was posted and has no error so far."""
        return self.is_posted and not self.errors

    def fail(self, text: str, name: str = "") -> None:
        """Show an error at a field, or above the form. The first one for a place stays."""
        self.errors.setdefault(name if name in self.fields else "", text)

    def message_fields(self) -> dict[str, Any]:
        """Return the values as a message has them: ``patient.last_name`` is inside ``patient``."""
        found: dict[str, Any] = {}
        for name, value in self.values.items():
            if value is not None and self.fields[name].is_sent:
                *path, last = name.split(".")
                part = found
                for step in path:
                    part = part.setdefault(step, {})
                part[last] = value
        return found

    async def send(self, model: type[Message], /, **more: Any) -> Answer | None:
        """Send the form as a message, with more fields as for ``Visit.send``. Return the answer if it took effect.

        Return None if the form was not posted, or has errors now. Then show the page again.
        """
        if not self.is_valid:
            return None
        try:
            return await self._visit.send(model, **self.message_fields() | more)
        except Invalid as error:
            for fault in error.faults:
                self._place(fault.field, fault.code, fault.text)
        except Refused as refused:
            self.show_refusal(refused.answer)
        except Transient as error:
            self.is_unanswered = isinstance(error, Unanswered)
            self.id = self._visit.posted.get("_id")  # The message may have arrived, so the next try is the same one.
            self._visit.status = 503
            self.fail(wording.AWAY)
        return None

    async def check(self, model: type[Message], stand_ins: Mapping[str, Any], /, **more: Any) -> bool:
        """Find all errors at once, with a message that changes nothing. Return whether there are none.

        Values with an error are left out, so that the workers judge the others. ``stand_ins`` replace those that must be there.
        """
        values, found = self.values, dict[str, str]()
        for _ in range(2):  # first the model's faults, then the workers'
            found, self.errors = self.errors | found, {}
            self.values = {name: stand_ins.get(name) if name in found else value for name, value in values.items()}
            if await self.send(model, **more) or self.refusal or "" in self.errors:
                break
        found = self.errors | found
        self.values, self.errors = values, {name: found[name] for name in ("", *self.fields) if name in found}
        return not self.errors

    async def search(self, name: str, /, **fields: Any) -> ListPage | None:
        """Return a page of a list for the words in the field ``search``. Return None if the form has an error for them."""
        try:
            return await self._visit.read_list(name, search=self.values.get("search"), **fields)
        except Invalid:
            self.fail("Search for at most 200 characters on one line.", "search")
        except Refused as refused:
            self.show_refusal(refused.answer)
        return None

    def summary(self) -> list[tuple[str, str]]:
        """Return each error with the name of its field. Where several fields are shown, the text says which one it is."""
        labels = {name: one.label for name, one in self.fields.items() if one.label and one.widget != "link"}
        found, places = [], {name: place for place, name in enumerate(self.fields)}
        for name, text in sorted(self.errors.items(), key=lambda error: places.get(error[0], -1)):
            is_clear = len(labels) < 2 or labels.get(name, "").casefold() in text.casefold()
            found.append((name, text if is_clear else f"{labels[name]}: {text}"))
        return found

    def show_refusal(self, answer: Answer) -> None:
        """Show why the workers refused, at the fields that they name."""
        self.refusal = answer
        for fault in answer.faults:
            self._place(fault.field, fault.code, fault.text)
        if not answer.faults:
            self._place(answer.field or "", answer.code or "", wording.refusal(answer))

    def _read(self) -> None:
        for name, one in self.fields.items():
            self.values[name] = None
            try:
                self.values[name] = one.read(self._visit.posted)
            except Mistake as mistake:
                self.fail(str(mistake), name)
            if self.values[name] is None and not one.is_optional:
                self.fail(one.errors.get("missing", one.if_missing), name)

    def _place(self, path: str, code: str, text: str) -> None:
        """Show an error at the field that it names, or else at the one that has a sentence for its code."""
        inner, _, rest = text.partition(" ")
        if f"{path}.{inner}" in self.fields:  # the check of a part names its field in the text
            path, text = f"{path}.{inner}", rest
        named = [one for one in self.fields.values() if f"{path}.".startswith(f"{one.name}.")]
        expecting = [one for one in named or self.fields.values() if code in one.errors]
        if expecting:
            self.fail(expecting[0].errors[code], expecting[0].name)
        elif code in self._sentences:
            self.fail(self._sentences[code], named[0].name if named else "")
        elif named and named[0].label:
            one = named[0]
            self.fail(one.if_missing if code == "missing" else wording.fault(one.label, code, text), one.name)
        elif text[:1].isupper():
            self.fail(wording.plain(text))
        else:
            self.fail("Check your answers. Something is missing or not possible.")


def _flat(parts: tuple[Field | Group, ...]) -> Iterator[Field]:
    for part in parts:
        yield from part.fields if isinstance(part, Group) else (part,)
