"""Tell the script ``typed.js`` which form a page answers, and whether that form was saved.

Each tab keeps one *draft* for each page and form. It ends when that form is saved, when its author discards it or signs out,
and after an hour without them. If the path names no subject, as with a search, a draft belongs to its entries of the browser's
history, and a new visit starts empty unless the session's end had interrupted the last one.
"""

import json

from markupsafe import escape
from starlette.responses import HTMLResponse, RedirectResponse, Response

from frontends.portal.cookies import ANSWER_COOKIE, cookie_name, set_cookie
from frontends.portal.request_context import RequestContext


def has_saved(context: RequestContext, response: Response) -> bool:
    """Return whether the posted form has done its work. A search or a check is not saved, so that Back can refine it."""
    has_succeeded = context.was_sent and context.status == 200 and not any(form.errors for form in context.forms)
    is_final = not context.was_query or context.has_subject or isinstance(response, RedirectResponse)
    return has_succeeded and is_final


def describe_answer(context: RequestContext, response: Response) -> str:
    """Return the forms that were saved, or whose input the response shows again, as JSON."""
    names = context.answered_forms
    if not names or context.next_secret != context.secret:  # After a sign-in or sign-out, the author is another one.
        return ""
    saved = names if has_saved(context, response) else []
    shown = names if isinstance(response, HTMLResponse) or context.unsent.texts else []
    return json.dumps({"path": context.request.url.path, "saved": saved, "shown": shown})


def pass_on(context: RequestContext, response: Response, answer: str) -> None:
    """Give an answer's description to the next page only, and not again after Back. A cookie carries it across redirects."""
    cookie = context.request.cookies.get(cookie_name(ANSWER_COOKIE, context.site.settings), "")
    if isinstance(response, HTMLResponse):
        attribute = f'data-answer="{escape(answer or context.browser.unlock(cookie))}"'
        response.body = bytes(response.body).replace(b'data-answer=""', attribute.encode(), 1)
        response.headers["content-length"] = str(len(response.body))
        if cookie:
            set_cookie(response, ANSWER_COOKIE, "", context.site.settings)
    elif answer:
        set_cookie(response, ANSWER_COOKIE, context.browser.lock(answer), context.site.settings)
