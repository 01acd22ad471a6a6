"""Define the request context for a launch from an electronic health record system (EHR).

It ignores the portal's usual cookies.
"""

from dataclasses import dataclass
from typing import Any, override

from pydantic import BaseModel

from frontends.portal.cookies import BROWSER_COOKIE, SESSION_COOKIE
from frontends.portal.launch.keys import LaunchKeys
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.sending import Sender
from messages.account import AccountTermsAccepted
from messages.answer import Answer
from messages.message import Message
from messages.session import SessionChecked, SignedIn


@dataclass(kw_only=True)
class LaunchContext(RequestContext):
    """A context that adds the launch's session to each message, so that the back end limits it to one patient search."""

    keys: LaunchKeys

    @override
    async def check_session(self) -> None:
        """Ask the workers who the user is.

        Raises:
            Refused: the session is over.
        """
        fields = {"session": self.session, "request_id": self.keys.request_id}
        self.visitor = parse_result(await Sender(self.site, self.secret).send(SessionChecked, fields), SignedIn)

    @override
    async def send(self, model: type[Message], /, *, acting: str = "", **fields: Any) -> Answer:
        """Send a message about the launch's request, or the user's acceptance of the terms."""
        if model is AccountTermsAccepted:
            return await super().send(model, acting=acting, **fields)
        return await super().send(model, acting=acting, session=self.session, request_id=self.keys.request_id, **fields)

    @override
    async def read[Parsed: BaseModel](
        self, model: type[Message], returns: type[Parsed], /, *, acting: str = "", **fields: Any
    ) -> Parsed:
        """Ask a question from the launch's session."""
        return await super().read(model, returns, acting=acting, session=self.session, **fields)

    @override
    def _cookie(self, name: str) -> str:
        return self.keys.session.text if name in (SESSION_COOKIE, BROWSER_COOKIE) else ""
