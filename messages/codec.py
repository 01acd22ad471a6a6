"""Decode message bodies into pydantic models. An invalid message is rejected with the reason.

Bodies are JSON, except for pharmacies' files, which are in the ASAP format. Errors never contain values, which may be
patient data.
"""

import json
import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from types import NoneType

from pydantic import BaseModel, ValidationError

from messages.encoding import encode, list_client_bodies
from messages.envelope import ASAP, Envelope
from messages.errors import FieldFault, Invalid, Malformed, UnknownKind
from messages.field_faults import fault_of, safe_field_name, translate_validation_error
from messages.files.archives import is_archive
from messages.files.documents import build_json_error
from messages.files.gunzip import gunzip
from messages.files.text import convert_to_utf8
from messages.message import RECEIVED, STORED, Message, field_names, find_model

__all__ = ["Limits", "decode", "encode", "fault_of", "list_client_bodies", "safe_field_name", "unpacked_size"]

_GZIP_MEMBER_START = re.compile(rb"\x1f\x8b\x08[\x00-\x1f]")  # RFC 1952, 2.3.1. By chance it occurs once in 134 MB.
_DEFLATE_RATIO_MAX = 1032
_MEASURED_BYTES_MAX = 1024 * 1024  # This takes a millisecond or two, which an event loop can spare.
_GZIP_PREFIX_BYTES = 64 * 1024  # Only so much of a body is decompressed to estimate its size.
_ARCHIVE_SIGNATURE_BYTES = 4
_LARGE_JSON_BYTES = 64 * 1024  # The keys of a larger body are checked before pydantic reads it.
# Pydantic needs 0.7 KB for each object and 1 KB for each unknown field. The longest lists have 5,000 items of about ten objects.
_OBJECTS_MAX = 60_000
_UNKNOWN_FIELDS_MAX = 1000
_VALUES_MAX = 600_000
_COUNTED_BYTES = 1024 * 1024  # A smaller body is cheap to read, and then gets the more exact error.
_RECORD_LIST_LIMIT_FACTOR = 6  # A list may have 5,000 records, and one with details has 1.2 KB.
_SCALAR_TYPES = frozenset({str, int, bool, date, Decimal, NoneType})
_NO_CHILDREN: Iterable[object] = ()


@dataclass(frozen=True, slots=True)
class Limits:
    """Limit the size of a body. A refusal tells the sender the limit.

    RabbitMQ 4 closes the channel if a message is larger than 16 MiB. Our limits are lower, so the sender gets a reply instead.
    """

    json_bytes_max: int = 1024 * 1024
    file_bytes_max: int = 15 * 1024 * 1024
    file_unpacked_bytes_max: int = 96 * 1024 * 1024

    def body_bytes_max(self, kind: str) -> int:
        """Return the largest size of a body of this kind, as it is sent. For unknown kinds it is the limit for JSON."""
        model = find_model(kind)
        if kind == "dispensation.file_uploaded":
            return self.file_bytes_max
        # Their sizes are not the sender's choice.
        if kind in ("registration.file_uploaded", "registration.files_checked"):
            return Limits().json_bytes_max
        if kind == "dispensation.records_submitted":
            return max(self.json_bytes_max, min(_RECORD_LIST_LIMIT_FACTOR * self.json_bytes_max, self.file_bytes_max))
        return self.json_bytes_max if model is None or model.content_type != ASAP else self.file_bytes_max


def decode(envelope: Envelope, limits: Limits, *, is_stored: bool = False) -> Message:
    """Return the message in this envelope.

    With ``is_stored``, it comes from the database or the journal, and may have a blank line that an earlier release accepted.

    Raises:
        UnknownKind: There is no kind with this name.
        Malformed: The message ID is missing, or the content type is wrong, or the body cannot be read.
        Invalid: The JSON does not fit the kind. The error names all fields at fault, but no values.
    """
    if not envelope.has_own_id:  # The sender set no ID, so the envelope has one that was derived from its content.
        raise Malformed(
            "The message_id property is missing. It is required to identify the message if it is resent.",
            field="message_id",
            code="message_id_missing",
        )
    model = find_model(envelope.kind)
    if model is None:
        raise UnknownKind(
            "There is no message type with this name (type property). Run `pmp kinds list` to see all types.",
            field="type",
        )
    content_type = envelope.content_type.partition(";")[0].strip().lower()
    if content_type != model.content_type:
        raise Malformed(
            f"The content type of {model.kind} must be {model.content_type}.",
            field="content_type",
            code="wrong_content_type",
        )
    body = _unpack(envelope, limits, model)
    if model.content_type == ASAP:  # The body is the ASAP file itself, and not JSON.
        return model.model_validate({"body": body, "file_name": envelope.file_name})
    return _from_json(model, convert_to_utf8(body), is_stored=is_stored)


def unpacked_size(body: bytes, content_encoding: str) -> int:
    """Return an upper bound for the size to which ``decode`` will decompress a body. This is fast for any input.

    A gzip member states its size at its end (ISIZE in RFC 1952), and ``decode`` rejects a body that contains more. If the
    size is not cheap to determine, the result is the largest allowed file size, so that a batch never holds many such
    bodies. This applies to gzip with several members, and to content that is itself an archive and is unpacked later.
    """
    largest = Limits().file_unpacked_bytes_max
    if not _is_gzip(content_encoding):
        return largest if is_archive(body) else len(body)
    if _GZIP_MEMBER_START.search(body, 1):
        return largest
    return _estimate_gzip_member_size(body, default=largest)


def _estimate_gzip_member_size(body: bytes, default: int) -> int:
    """Return the size that a single member states, or measure it if padding may have falsified that number."""
    stated_size = int.from_bytes(body[-4:], "little")
    # Each zero byte of padding divides the number at the end by 256.
    may_be_padded = body.endswith(b"\0") and stated_size * 256 <= len(body) * _DEFLATE_RATIO_MAX
    wanted_bytes = _MEASURED_BYTES_MAX if may_be_padded else _ARCHIVE_SIGNATURE_BYTES
    try:
        first_bytes = gunzip(body[:_GZIP_PREFIX_BYTES], bytes_max=wanted_bytes)  # It stops once it has more.
    except Malformed:
        return default if len(body) > _GZIP_PREFIX_BYTES else len(body)
    if is_archive(first_bytes) or len(first_bytes) > _MEASURED_BYTES_MAX:
        return default
    content_size = len(first_bytes) if may_be_padded else stated_size
    return max(len(body), content_size)


def _unpack(envelope: Envelope, limits: Limits, model: type[Message]) -> bytes:
    """Return the body, decompressed if necessary. Raise ``Malformed`` if it is too large or cannot be decompressed."""
    body, bytes_max = envelope.body, limits.body_bytes_max(model.kind)
    if envelope.size > bytes_max:
        raise Malformed(f"The body is larger than {bytes_max} bytes.", field="body", code="body_too_large")
    if envelope.whole is not None:  # Only the size and digest of the original body were kept.
        raise Malformed(
            "The body was not retained in full. The message must be resent.", field="body", code="body_not_kept"
        )
    encoding = envelope.content_encoding
    if encoding.strip().lower() in ("", "identity", "utf-8"):  # some clients put the character set here
        return body
    if not _is_gzip(encoding):
        raise Malformed(
            "The content encoding must be gzip or empty.",
            field="content_encoding",
            code="wrong_content_encoding",
        )
    if model.content_type == ASAP:
        bytes_max = limits.file_unpacked_bytes_max
    expected_bytes = unpacked_size(body, encoding)
    unpacked = gunzip(body, bytes_max=min(expected_bytes, bytes_max))
    if len(unpacked) > bytes_max:
        raise Malformed(f"The uncompressed body is larger than {bytes_max} bytes.", field="body", code="body_too_large")
    if len(unpacked) > expected_bytes:
        raise Malformed(
            "The gzip data is incomplete or corrupted: its size is incorrect.", field="body", code="not_gzip"
        )
    return unpacked


def _is_gzip(content_encoding: str) -> bool:
    return content_encoding.strip().lower() == "gzip"


def _from_json(model: type[Message], body: bytes, *, is_stored: bool) -> Message:
    is_large = len(body) > _LARGE_JSON_BYTES
    if is_large:
        _check_keys(body, model.kind)
    try:
        message = model.model_validate_json(body, context=STORED if is_stored else RECEIVED)
    except ValidationError as error:
        if error.error_count() == 1 and error.errors(include_input=False)[0]["type"] == "json_invalid":
            raise build_json_error(body) from None
        raise translate_validation_error(error, model, body) from None
    # Every key has a colon. If the message has as many keys as the body has colons, no key is repeated.
    if not is_large and body.count(b":") != _count_keys(message):
        _check_keys(body, model.kind)
    return message


def _check_keys(body: bytes, kind: str) -> None:
    """Refuse a key that is given twice, and a body for which pydantic would need too much memory."""
    # ``field_names`` has the fields of every message type, and not only those of this one.
    known_fields, object_count, unknown_count = field_names(), 0, 0
    if len(body) > _COUNTED_BYTES and (body.count(b",") > _VALUES_MAX or body.count(b"[") > _OBJECTS_MAX):
        raise Malformed("The body contains too many values.", field="body", code="too_many_parts")

    def check_object(pairs: list[tuple[str, object]]) -> None:
        nonlocal object_count, unknown_count
        names = {name for name, _ in pairs}
        if len(names) < len(pairs):
            repeated = Counter(name for name, _ in pairs).most_common(1)[0][0]
            fault = FieldFault(field=safe_field_name(repeated), code="field_twice", text="appears twice")
            raise Invalid(f"{kind} contains a duplicate field.", faults=(fault,))
        object_count += 1
        unknown_count += len(names - known_fields)
        if object_count > _OBJECTS_MAX or unknown_count > _UNKNOWN_FIELDS_MAX:
            raise Malformed(
                "The body contains too many objects or unknown fields.", field="body", code="too_many_parts"
            )

    try:
        # The hook returns nothing and numbers become their lengths, so the parsed body needs no memory.
        json.loads(body, object_pairs_hook=check_object, parse_int=len, parse_float=len)
    except ValueError, RecursionError:
        raise build_json_error(body) from None


def _count_keys(value: object) -> int:
    """Count the JSON keys that a parsed value was read from. A repeated key counts once."""
    key_count, children = 0, _NO_CHILDREN
    if isinstance(value, BaseModel):
        key_count, children = len(value.model_fields_set), vars(value).values()
    elif isinstance(value, dict):
        key_count, children = len(value), value.values()
    elif isinstance(value, tuple | list):
        children = value
    for child in children:
        if type(child) not in _SCALAR_TYPES:
            key_count += _count_keys(child)
    return key_count
