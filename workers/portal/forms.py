"""Read a web form, send it to the back end as a message, and show each error at its field.

A rejection has an error code and a list of ``faults``, which are validation errors with a field path, a code and a
text. Errors are stored by field name, and the empty name stands for the whole form.
"""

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
from workers.portal.request_context import RequestContext
from workers.portal.sending import Refused, Waiting

NOT_SENT = (
    "Your form was not submitted because your session expired or changed. Please review your entries and try again."
)


class Form:
    """One form on a page. If the request posted it, its fields are read at once.

    Args:
        visit: the request context.
        parts: the fields, and groups of fields.
        name: distinguishes the forms of one page. It is posted as the hidden input ``_form``.
        initial: the values to show at first, by field name.
        errors: error messages, by error code, for rejections that belong to no field.
        is_dangerous: whether the button is styled as a destructive action.
    """

    def __init__(
        self,
        visit: RequestContext,
        *parts: Field | Group,
        button: str = "Continue",
        name: str = "form",
        initial: Mapping[str, Any] | None = None,
        errors: Mapping[str, str] | None = None,
        is_dangerous: bool = False,
    ) -> None:
        self.parts = parts
        self.button = button
        self.name = name
        self.is_dangerous = is_dangerous
        self.fields = {field.name: field for field in _flatten_groups(parts)}
        # ``visit.posted`` is this request's form data. ``visit.unsent`` is input that an earlier request saved.
        self.is_posted = visit.posted.get("_form") == name
        self.values: dict[str, Any] = {}
        """The value of each field by its name. None if it is empty."""
        self.errors: dict[str, str] = {}
        """The error of each field by its name. That of the whole form has an empty name."""
        self.refusal: Answer | None = None
        """The workers' answer, if they refused the last message."""
        self.is_unanswered = False
        """Whether RabbitMQ has confirmed the last message, and it has no outcome yet."""
        self.id = visit.new_form_id()
        self._context = visit
        self._messages_by_code = errors or {}
        visit.forms.append(self)
        if self.is_posted:
            self.typed = visit.posted.texts  # The raw text of each HTML input, which the template displays.
            self._read_values()
        elif visit.unsent.get("_form") == name:  # The input was saved when the user's session ended.
            self.typed = visit.unsent.texts
            has_lost_input = any(field.widget in ("password", "file") for field in self.fields.values())
            self.fail(
                f"{NOT_SENT} Passwords and files are not saved, so you will need to provide them again."
                if has_lost_input
                else NOT_SENT
            )
        else:
            self.show(initial or {})

    def show(self, values: Mapping[str, Any]) -> None:
        """Show these values, by the names of the fields, in place of what was typed."""
        inputs = []
        for field in self.fields.values():
            value = values.get(field.name)
            if value is not None:
                inputs += field.inputs(value)
        self.typed = ImmutableMultiDict(inputs)

    def is_used(self, group: Group) -> bool:
        """Return whether a field of the group has a value or an error."""
        # The inputs of a date are named like "born-month".
        filled = {name.partition("-")[0] for name, value in self.typed.multi_items() if value}
        return any(field.name in filled or field.name in self.errors for field in group.fields)

    @property
    def is_valid(self) -> bool:
        """Return whether the form was posted and has no error so far."""
        return self.is_posted and not self.errors

    def fail(self, text: str, name: str = "") -> None:
        """Show an error at the named field, or else above the form. An earlier error in the same place is kept."""
        self.errors.setdefault(name if name in self.fields else "", text)

    def report_unsent_steps(self, advice: str) -> None:
        """If the last message is waiting, say what to do about the form's further messages, which were not sent."""
        if self.is_unanswered:
            self.errors[""] = f"Only part of your request was sent, and it is waiting to be processed. {advice}"

    def message_fields(self) -> dict[str, Any]:
        """Return the values as a message has them: ``patient.last_name`` is inside ``patient``."""
        fields: dict[str, Any] = {}
        for name, value in self.values.items():
            if value is not None and self.fields[name].is_sent:
                *path, leaf_name = name.split(".")
                nested = fields
                for parent_name in path:
                    nested = nested.setdefault(parent_name, {})
                nested[leaf_name] = value
        return fields

    async def send(self, model: type[Message], /, **more: Any) -> Answer | None:
        """Send the form's values and the additional fields as a message. Return the reply if the message took effect.

        Return None if the form was not posted or has errors. The caller should then render the page again.
        """
        if not self.is_valid:
            return None
        try:
            return await self._context.send(model, **self.message_fields() | more)
        except Invalid as error:  # Local validation failed, so nothing was sent.
            for fault in error.faults:
                self._assign_error(fault.field, fault.code, fault.text)
        except Refused as refused:
            self.show_refusal(refused.answer)
        except Transient as error:  # RabbitMQ is unavailable, or the reply did not arrive in time.
            self.is_unanswered = isinstance(error, Unanswered)
            self.id = self._context.posted.get("_id")  # The message may have arrived, so a retry must reuse its ID.
            is_waiting = isinstance(error, Waiting)
            self._context.status = 202 if is_waiting else 503
            self.fail(wording.WAITING_MESSAGE if is_waiting else wording.UNAVAILABLE_MESSAGE)
        return None

    async def check(self, model: type[Message], stand_ins: Mapping[str, Any], /, **more: Any) -> bool:
        """Collect all errors at once by sending a message that only validates. Return whether there are none.

        Invalid values are left out, so that the remaining ones can be validated. ``stand_ins`` has placeholders, by
        field name, for the invalid values that the message requires.
        """
        entered_values = self.values
        errors: dict[str, str] = {}
        for _ in range(2):  # The first attempt may fail the model's local validation; the second reaches the back end.
            errors = self.errors | errors
            self.errors = {}
            self.values = {
                name: stand_ins.get(name) if name in errors else value for name, value in entered_values.items()
            }
            is_accepted = await self.send(model, **more)
            if is_accepted or self.refusal or "" in self.errors:
                break
        errors = self.errors | errors
        self.values = entered_values
        self.errors = {name: errors[name] for name in ("", *self.fields) if name in errors}  # In the form's order.
        return not self.errors

    async def search(self, name: str, /, **fields: Any) -> ListPage | None:
        """Return a page of the named list, filtered by the field ``search``. If that fails, show an error and return None."""
        try:
            return await self._context.read_list(name, search=self.values.get("search"), **fields)
        except Invalid:
            is_too_long = len(self.values.get("search") or "") > 200
            self.fail(
                "Enter 200 characters or fewer." if is_too_long else "Please retype your search and try again.",
                "search",
            )
        except Refused as refused:
            self.show_refusal(refused.answer)
        return None

    def summary(self) -> list[tuple[str, str]]:
        """Return the field name and text of each error. If several fields are visible, the text includes the field's label."""
        labels = {name: field.label for name, field in self.fields.items() if field.label and field.widget != "link"}
        positions = {name: position for position, name in enumerate(self.fields)}
        summary = []
        for name in sorted(self.errors, key=lambda name: positions.get(name, -1)):
            text = self.errors[name]
            is_clear = len(labels) < 2 or labels.get(name, "").casefold() in text.casefold()
            summary.append((name, text if is_clear else f"{labels[name]}: {text}"))
        return summary

    def show_refusal(self, answer: Answer) -> None:
        """Show why the back end rejected the message, at the fields that its reply names."""
        self.refusal = answer
        for fault in answer.faults:
            self._assign_error(fault.field, fault.code, fault.text)
        if not answer.faults:
            self._assign_error(answer.field or "", answer.code or "", wording.describe_refusal(answer))

    def _read_values(self) -> None:
        for name, field in self.fields.items():
            self.values[name] = None
            try:
                self.values[name] = field.read(self._context.posted)
            except Mistake as mistake:
                self.fail(str(mistake), name)
            if self.values[name] is None and not field.is_optional:
                self.fail(field.errors.get("missing", field.if_missing), name)

    def _assign_error(self, path: str, code: str, text: str) -> None:
        """Show a validation error at the field that ``path`` names, or else at one that has a message for its code.

        The form's own messages take precedence. Otherwise the validator's ``text`` is used, which is either a sentence
        or a lowercase fragment such as "is too long".
        """
        first_word, _, rest = text.partition(" ")
        # The validator of a nested model begins its text with the field's name.
        if f"{path}.{first_word}" in self.fields:
            path = f"{path}.{first_word}"
            text = rest
        fields_on_path = [field for field in self.fields.values() if f"{path}.".startswith(f"{field.name}.")]
        for field in fields_on_path or self.fields.values():
            if code in field.errors:
                self.fail(field.errors[code], field.name)
                return
        target = fields_on_path[0] if fields_on_path else None
        if code in self._messages_by_code:
            self.fail(self._messages_by_code[code], target.name if target else "")
        elif target and target.label:
            message = target.if_missing if code == "missing" else wording.describe_field_error(target.label, code, text)
            self.fail(message, target.name)
        elif text[:1].isupper():
            self.fail(wording.strip_rule_numbers(text))
        else:
            self.fail("Some information is missing or invalid. Please review your entries.")


def _flatten_groups(parts: tuple[Field | Group, ...]) -> Iterator[Field]:
    for part in parts:
        yield from part.fields if isinstance(part, Group) else (part,)
