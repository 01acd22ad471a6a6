"""Check at startup that this installation can render and save emails, so that a relay that could send none is never ready."""

from messages.errors import Misconfigured
from notifier.render import Renderer
from workers.factory import build_renderer
from workers.infrastructure.folders import can_write_to
from workers.settings import Settings

_SAMPLE_EMAIL = "ticket.opened"


def build_checked_renderer(settings: Settings) -> Renderer:
    """Return the site's renderer, after rendering a built-in sample email and checking the site's own templates.

    Raises:
        Misconfigured: the sample cannot be rendered, or one of the site's templates has an error.
    """
    # The sample ignores the site's templates, so that their errors are not blamed on the installation.
    built_in_renderer = build_renderer(settings.model_copy(update={"template_folder": None}))
    try:
        built_in_renderer.preview(_SAMPLE_EMAIL)
    except Exception as error:
        # A changed library can raise anything. The sample is made up, so the text is safe to show.
        raise Misconfigured(
            f"This installation cannot render emails ({type(error).__name__}: {error}). A library may have changed. "
            "Install the versions in deploy/run.lock, as docs/operations/local.md describes."
        ) from error
    renderer = build_renderer(settings) if settings.template_folder else built_in_renderer
    renderer.check()
    return renderer


def refuse_unwritable_mail_folder(settings: Settings) -> None:
    """Raise ``Misconfigured`` if emails go to a folder that this process may not write to."""
    if settings.transport == "folder" and not can_write_to(settings.mail_folder):
        raise Misconfigured(
            f"The mail folder, {settings.mail_folder.absolute()}, is not writable. Correct PMP_MAIL_FOLDER, or connect a "
            "mail server, as docs/operations/mail.md describes."
        )
