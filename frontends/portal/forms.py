"""Read a web form, send it to the back end as a message, and show each error at its field.

A rejection has an error code and a list of ``faults``, which are validation errors with a field path, a code and a
text. A form with an error sends nothing, so a page can call ``send`` on each of its forms without checking them first.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from starlette.datastructures import ImmutableMultiDict

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Field, Group, Mistake
from frontends.portal.form_data import FormData
from frontends.portal.request_context import RequestContext
from frontends.portal.sending import Refused, Waiting
from frontends.portal.shown_records import fingerprint, read_fingerprints, record_key
from messages.answer import Answer
from messages.errors import Invalid, Transient, Unanswered
from messages.list import ListPage
from messages.message import Message

NOT_SENT = (
    "Your form was not submitted because your session expired or changed. Please review your entries and try again."
)
OUTDATED = (
    "Your form was not submitted because this information changed after you opened the page. Please review the current "
    "information and try again."
)
_REPLACED: Final = "This was changed after you opened the page. The current value is shown."
_ALL_DEPENDENCIES: Final = record_key("depends_on")
WHOLE_FORM: Final = ""
"""The key in ``Form.errors`` of an error that belongs to no field."""
_SEARCH_CHARS_MAX: Final = 200
"""The longest search text that a list accepts."""


class Form:
    """One form on a page. If the request posted it, its fields are read at once.

    Args:
        visit: the request context, under the name that the templates use for it.
        parts: the fields, and groups of fields.
        name: distinguishes the forms of one page. It is posted as the hidden input ``_form``.
        initial: the current values that the form would replace, by field name.
        suggested: other values to show at first, such as today's date. A change in them refuses nothing.
        depends_on: what the user's decision rests on, by the words with which a refusal names it. The form is refused if one
            of these or of ``initial`` has changed since it was shown (see ``shown_records.py``). Without this argument, any
            change in a record that the page has read refuses it. A form with a file is never refused, which would lose the file.
        errors: error messages, by error code, for rejections that belong to no field.
        is_dangerous: whether the button is styled as a destructive action.
        is_carried: whether the request posted this form's inputs under another name, as a later step does.
    """

    def __init__(
        self,
        visit: RequestContext,
        *parts: Field | Group,
        button: str = "Continue",
        name: str = "form",
        initial: Mapping[str, Any] | None = None,
        suggested: Mapping[str, Any] | None = None,
        depends_on: Mapping[str, object] | None = None,
        errors: Mapping[str, str] | None = None,
        is_dangerous: bool = False,
        is_carried: bool = False,
    ) -> None:
        self._context = visit
        self.parts = parts
        self.button = button
        self.name = name
        self.is_dangerous = is_dangerous
        self.fields = {field.name: field for field in _flatten_groups(parts)}
        self.id = self._context.new_form_id()
        self.is_posted = is_carried or self._context.posted.get("_form") == name
        self.typed: ImmutableMultiDict[str, str] = ImmutableMultiDict()
        """The raw text of each HTML input, which the template displays."""
        self.values: dict[str, Any] = {}
        """The parsed value of each field of a posted form, by its name. None if it is empty."""
        self.errors: dict[str, str] = {}
        """The error of each field by its name, and that of the ``WHOLE_FORM``."""
        self.refusal: Answer | None = None
        """The back end's reply, once it has refused a message of this form."""
        self.is_unanswered = False
        """Whether RabbitMQ has confirmed a message of this form that has no outcome yet."""
        self.changes: list[str] = []
        """What has changed since the form was shown, if it was refused for that reason."""
        self._messages_by_code = errors or {}
        self._depends_on = depends_on
        self._initial = {**(suggested or {}), **(initial or {})}
        self._current = {name: value for name, value in (initial or {}).items() if name in self.fields}

        self._context.forms.append(self)
        if self.is_posted:
            self._read_posted_input()
            self._refuse_if_outdated(visit.posted)
        elif self._context.unsent.get("_form") == name:
            self._restore_unsent_input()
            self._refuse_if_outdated(visit.unsent)
        else:
            self.show(self._initial)

    # Outdated pages.

    @property
    def shown(self) -> dict[str, str]:
        """Return the fingerprints that the form posts: those of what it depends on, and of the values that it would replace."""
        records = self._context.shown
        if self._depends_on is not None:
            records = {record_key(words): fingerprint(value) for words, value in self._depends_on.items()}
            records[_ALL_DEPENDENCIES] = fingerprint(records)
        if not records or any(field.widget == "file" for field in self.fields.values()):
            return {}
        inputs = self._build_inputs(self._current)
        return records | {name: _fingerprint_field(inputs, name) for name in self._current}

    def _refuse_if_outdated(self, received: FormData) -> None:
        """Refuse the form if what it depends on, or a value that it would replace, has changed since it was shown."""
        earlier, current = read_fingerprints(received), self.shown
        if not (earlier and current) or self._context.was_sent:
            return
        changed = {key for key in earlier | current if earlier.get(key) != current.get(key)}
        replaced = self._list_replaced_fields(changed, current)
        has_named_change = _ALL_DEPENDENCIES in changed or bool(replaced)
        is_outdated = self._context.is_outdated if self._depends_on is None else has_named_change
        if not is_outdated:
            return
        self.errors = {WHOLE_FORM: OUTDATED}
        self.changes = [words for words in self._depends_on or () if record_key(words) in changed]
        self._show_current_values(replaced, earlier)

    def _list_replaced_fields(self, changed: set[str], current: Mapping[str, str]) -> list[str]:
        """Return the fields whose stored values have changed, unless the user has entered the same as the colleague."""
        names = [name for name in self.fields if name in changed]
        return [name for name in names if _fingerprint_field(self.typed, name) != current.get(name)]

    def _show_current_values(self, replaced: list[str], earlier: Mapping[str, str]) -> None:
        """Show the values that have changed in place of the user's, so that a second try does not undo them.

        The user's other entries stay, except for confirmations, which were about the earlier state.
        """
        for name in replaced:
            self.fail(_REPLACED, name)
            is_edited = _fingerprint_field(self.typed, name) != earlier.get(name)
            texts = _list_texts(self.typed, name)
            if texts and is_edited and self.fields[name].widget in ("text", "date"):
                self._context.entries.append("/".join(texts))
        confirmations = [
            name for name, field in self.fields.items() if isinstance(field, Checkbox) and name not in self._initial
        ]
        kept = [item for item in self.typed.multi_items() if _name_field(item[0]) not in (*replaced, *confirmations)]
        new_inputs = self._build_inputs({name: self._current.get(name) for name in replaced})
        self.typed = ImmutableMultiDict(kept + new_inputs.multi_items())

    # Input.

    def _read_posted_input(self) -> None:
        posted = self._context.posted
        self.typed = posted.texts
        for name, field in self.fields.items():
            self.values[name] = None
            try:
                self.values[name] = field.read(posted)
            except Mistake as mistake:
                self.fail(str(mistake), name)
            if self.values[name] is None and not field.is_optional:
                self.fail(field.errors.get("missing", field.if_missing), name)

    def _restore_unsent_input(self) -> None:
        """Show the input that was saved when the user's session ended, and say that it was not submitted."""
        self.typed = self._context.unsent.texts
        if any(field.widget in ("password", "file") for field in self.fields.values()):
            self.fail(f"{NOT_SENT} Passwords and files are not saved, so you will need to provide them again.")
        else:
            self.fail(NOT_SENT)

    def show(self, values: Mapping[str, Any]) -> None:
        """Show these values, by the names of the fields, in place of what was typed."""
        self.typed = self._build_inputs(values)

    def _build_inputs(self, values: Mapping[str, Any]) -> ImmutableMultiDict[str, str]:
        inputs = []
        for field in self.fields.values():
            value = values.get(field.name)
            if value is not None:
                inputs += field.inputs(value)
        return ImmutableMultiDict(inputs)

    def is_used(self, group: Group) -> bool:
        """Return whether a field of the group has a value or an error."""
        filled = {_name_field(input_name) for input_name, text in self.typed.multi_items() if text}
        return any(field.name in filled or field.name in self.errors for field in group.fields)

    # Messages.

    def message_fields(self) -> dict[str, Any]:
        """Return the values as a message has them: ``patient.last_name`` is inside ``patient``."""
        return self._nest(self.values)

    def _nest(self, values: Mapping[str, Any]) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        for name, value in values.items():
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
        return await self._send_fields(model, self.message_fields() | more)

    async def _send_fields(self, model: type[Message], fields: Mapping[str, Any]) -> Answer | None:
        try:
            return await self._context.send(model, **fields)
        except Invalid as error:  # Local validation failed, so nothing was sent.
            for fault in error.faults:
                self._assign_error(fault.field, fault.code, fault.text)
        except Refused as refused:
            self.show_refusal(refused.answer)
        except Transient as error:  # RabbitMQ is unavailable, or the reply did not arrive in time.
            self._show_outage(error)
        return None

    async def check(self, model: type[Message], stand_ins: Mapping[str, Any], /, **more: Any) -> bool:
        """Collect all errors at once by sending a message that only validates. Return whether there are none.

        Invalid values are left out, so that the remaining ones can be validated. ``stand_ins`` has placeholders, by
        field name, for the invalid values that the message requires.
        """
        if self.is_posted:
            is_finished = await self._check_other_values(model, stand_ins, more)
            if not is_finished:
                # Local validation has found more invalid values. Without them, the message can be sent.
                await self._check_other_values(model, stand_ins, more)
        self.errors = {name: self.errors[name] for name in (WHOLE_FORM, *self.fields) if name in self.errors}
        return not self.errors

    async def _check_other_values(
        self, model: type[Message], stand_ins: Mapping[str, Any], more: Mapping[str, Any]
    ) -> bool:
        """Add the errors of the values that have none so far. Return whether another attempt would be of no use."""
        known_errors = self.errors
        values = {name: stand_ins.get(name) if name in known_errors else value for name, value in self.values.items()}
        self.errors = {}
        answer = await self._send_fields(model, {**self._nest(values), **more})
        is_finished = answer is not None or self.refusal is not None or WHOLE_FORM in self.errors
        self.errors |= known_errors
        return is_finished

    async def search(self, name: str, /, **fields: Any) -> ListPage | None:
        """Return a page of the named list, filtered by the field ``search``. If that fails, show an error and return None."""
        text = self.values.get("search")
        try:
            return await self._context.read_list(name, search=text, **fields)
        except Invalid:
            if text and len(text) > _SEARCH_CHARS_MAX:
                self.fail(f"Enter {_SEARCH_CHARS_MAX} characters or fewer.", "search")
            else:
                self.fail("Please retype your search and try again.", "search")
        except Refused as refused:
            self.show_refusal(refused.answer)
        return None

    # Errors.

    @property
    def is_valid(self) -> bool:
        """Return whether the form was posted and has no error so far."""
        return self.is_posted and not self.errors

    def fail(self, text: str, name: str = WHOLE_FORM) -> None:
        """Show an error at the named field, or else above the form. An earlier error in the same place is kept."""
        self.errors.setdefault(name if name in self.fields else WHOLE_FORM, text)

    def ask(self, confirmation: Checkbox, question: str) -> None:
        """Add a confirmation to the form's end, and show the question at it in place of a refusal."""
        self.parts += (confirmation,)
        self.fields[confirmation.name] = confirmation
        self.errors = {confirmation.name: question}

    def report_unsent_steps(self, advice: str) -> None:
        """If the last message is waiting, say what to do about the form's further messages, which were not sent."""
        if self.is_unanswered:
            self.errors[WHOLE_FORM] = f"Only part of your request was sent, and it is waiting to be processed. {advice}"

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

    def _show_outage(self, error: Transient) -> None:
        self.is_unanswered = isinstance(error, Unanswered)
        self.id = self._context.posted.get("_id")  # The message may have arrived, so a retry must reuse its ID.
        if isinstance(error, Waiting):
            self._context.status = 202
            self.fail(wording.WAITING_MESSAGE)
        else:
            self._context.status = 503
            self.fail(wording.UNAVAILABLE_MESSAGE)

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
        target = max(fields_on_path, key=lambda field: len(field.name), default=None)  # "period.to_on" before "period"
        if code in self._messages_by_code:
            self.fail(self._messages_by_code[code], target.name if target else WHOLE_FORM)
        elif target and target.label:
            message = target.if_missing if code == "missing" else wording.describe_field_error(target.label, code, text)
            self.fail(message, target.name)
        elif text[:1].isupper():
            self.fail(wording.strip_rule_numbers(text))
        else:
            self.fail("Some information is missing or invalid. Please review your entries.")


def _name_field(input_name: str) -> str:
    """Return the name of an input's field. The inputs of a date are named like "born-month"."""
    return input_name.partition("-")[0]


def _list_texts(inputs: ImmutableMultiDict[str, str], name: str) -> list[str]:
    return [text for input_name, text in inputs.multi_items() if _name_field(input_name) == name and text.strip()]


def _fingerprint_field(inputs: ImmutableMultiDict[str, str], name: str) -> str:
    """Return the fingerprint of a field's inputs. Browsers change line breaks, so only the words count."""
    return fingerprint(" ".join(_list_texts(inputs, name)).split())


def _flatten_groups(parts: tuple[Field | Group, ...]) -> Iterator[Field]:
    for part in parts:
        yield from part.fields if isinstance(part, Group) else (part,)
