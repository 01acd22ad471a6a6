"""Send the file of a registration's document to its applicant or to an administrator, part by part (rules 4, 62)."""

from handlers.context import HandlerContext
from handlers.history.disclosure.answers import validate_reply_key
from handlers.outcomes import Done, Refuse
from handlers.registration.document_files import load_part
from handlers.registry import ReplyPolicy, handles
from messages.answer_sealing import seal
from messages.list import ListDocumentRequested
from store.registration import documents


@handles(ListDocumentRequested, reply=ReplyPolicy.read_only())
async def send_part(context: HandlerContext[ListDocumentRequested]) -> Done:
    """Return a part of a registration's document, encrypted with the request's key (rule 108)."""
    message = context.message
    reply_key = validate_reply_key(message.answer_key)
    listed = await documents.list_all(context.tx, message.registration_id)
    document = next((row for row in listed if row["document_id"] == message.document_id), None)
    if document is None:
        raise Refuse("document_unknown", "This registration has no document with this ID.", field="document_id")
    part = await load_part(context.tx, document["sha256"], message.part, context.programme.report_keys)
    if part is None or not document["is_stored"]:
        raise Refuse("file_unavailable", "This part of the file is not stored, or cannot be decrypted.", field="part")
    return Done({"sealed": seal(part.model_dump_json(), reply_key)})
