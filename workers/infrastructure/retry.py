"""Retry a call with exponential backoff while a service is unavailable."""

from collections.abc import Callable

from tenacity import AsyncRetrying, RetryCallState, retry_if_exception, wait_exponential
from tenacity.stop import stop_base


def retrying(
    *errors: type[Exception],
    stop: stop_base,
    never_after: tuple[type[Exception], ...] = (),
    first_seconds: float = 0.2,
    max_seconds: float = 5.0,
    on_failure: Callable[[RetryCallState], None] | None = None,
) -> AsyncRetrying:
    """Return a function that calls another one until it works. The pause doubles each time. At the end the last error is raised.

    The call is repeated after the given ``errors``, but not after those in ``never_after``.
    """
    return AsyncRetrying(
        retry=retry_if_exception(lambda error: isinstance(error, errors) and not isinstance(error, never_after)),
        stop=stop,
        wait=wait_exponential(first_seconds, max=max_seconds),
        before_sleep=on_failure,
        reraise=True,
    )
