"""`pmp mail`: read the emails in the mail folder, send a test email, and preview email templates."""

import webbrowser
from collections.abc import Iterable
from datetime import UTC
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Annotated

from cyclopts import App, Parameter

from frontends.cli.app import AsJson, WrongUse, load_site_settings, open_existing_store
from frontends.cli.operators.bounces import bounce
from frontends.cli.operators.suppressed_addresses import restore, stopped
from frontends.cli.output import format_stored_timestamp, print_json, print_line, print_list
from frontends.command_support.files import open_for_writing
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_local_datetime
from messages.errors import Misconfigured, Permanent
from messages.files import presence
from messages.message import normalize_address
from messages.values.suggestions import ask_if_meant, suggest_names
from notifier.address import normalize_mailbox
from notifier.catalog import load_catalog
from notifier.folder import StoredMail, read_folder
from notifier.render import build_preview, render_preview_page
from notifier.template_variables import Fact
from notifier.transport import ServerMisconfigured
from store.contract import format_db_timestamp
from store.messaging import outbox
from store.messaging.outbox import OutgoingMessage
from workers.factory import build_renderer, build_transport, now
from workers.settings.required import refuse_missing_transport

app = App(name="mail", help="Read the emails in the mail folder, preview email templates, and manage bounces.")
app.command(bounce)
app.command(stopped)
app.command(restore)

_Recipient = Annotated[str, Parameter(help="Only the emails to this address.")]
_Template = Annotated[str, Parameter(help="Only the emails with this template, such as ticket.opened.")]


@app.command(name="list")
def list_(*, to: _Recipient = "", template: _Template = "", json: AsJson = False) -> None:
    """List the emails in the mail folder, oldest first."""
    settings = load_site_settings()
    mails = [
        {
            "id": mail.id,
            "notice": mail.notice,
            "date": _convert_date_header(mail.date),
            "to": mail.to,
            "subject": mail.subject,
        }
        for mail in _find_emails(settings.mail_folder, to=to, template=template)
    ]
    if settings.transport != "folder":
        print_stderr(
            "Emails are sent through a mail server (PMP_TRANSPORT=smtp). To see them, run "
            "`pmp outbox list --all --channel mail`."
        )
    print_list(
        "Emails",
        mails,
        {
            "id": lambda mail: mail["id"][:12],
            "date": lambda mail: format_stored_timestamp(mail["date"]),
            "template": "notice",
            "to": "to",
            "subject": "subject",
        },
        json=json,
        next_steps=["Run `pmp mail show ID` to read an email"],
    )


@app.command(name="show")
def show(
    mail_id: Annotated[str, Parameter(help="The email's ID, or its first few characters.")] = "",
    /,
    *,
    to: _Recipient = "",
    template: _Template = "",
    json: AsJson = False,
) -> None:
    """Show one email as text. Without an ID, show the newest one that matches --to and --template."""
    if not (mail_id or to or template):
        raise WrongUse("Choose an email by its ID, --to or --template. Run `pmp mail list` to see all emails.")
    folder = load_site_settings().mail_folder
    if not presence.is_dir(folder):
        raise Misconfigured("The mail folder does not exist. Check PMP_MAIL_FOLDER.")
    mails = _find_emails(folder, to=to, template=template)
    mail = _choose_by_id(mails, mail_id) if mail_id else _choose_newest(mails)
    if json:
        print_json(mail)
        return
    print_line(f"To: {mail.to}\nDate: {mail.date}\nSubject: {mail.subject}\n\n{mail.text.rstrip()}")


def _find_emails(folder: Path, *, to: str, template: str) -> list[StoredMail]:
    """Return the emails that pass both filters, oldest first. An empty filter passes all."""
    mails = read_folder(folder)
    if template:
        mails = [mail for mail in mails if mail.notice == template]
        names = [notice.name for notice in load_catalog()]
        if not mails and template not in names:
            advice = ask_if_meant(suggest_names(template, names)) or "Run `pmp mail templates` to see the names."
            raise WrongUse(f"There is no email template {template}. {advice}")
    if to:
        mails = [mail for mail in mails if normalize_address(mail.to) == normalize_address(to)]
    return mails


def _choose_newest(mails: list[StoredMail]) -> StoredMail:
    if not mails:
        raise Permanent(
            "No email matches. See `pmp mail list` for sent emails, and `pmp outbox list` for waiting ones."
        )
    if len(mails) > 1:
        print_stderr(f"This is the newest of {len(mails):,} matching emails. Run `pmp mail list` to see the others.")
    return mails[-1]


def _choose_by_id(mails: list[StoredMail], mail_id: str) -> StoredMail:
    prefix_matches = [mail for mail in mails if mail.id.startswith(mail_id)]
    exact_matches = [mail for mail in prefix_matches if mail.id == mail_id]
    matches = exact_matches or prefix_matches
    if not matches:
        raise Permanent("No matching email has this ID. Run `pmp mail list` to see the IDs.")
    if len(matches) > 1:
        raise Permanent("Several emails have an ID that starts with these characters. Enter more of the ID.")
    return matches[0]


@app.command
async def test(
    address: Annotated[str, Parameter(help="The recipient's email address.")], /, *, json: AsJson = False
) -> None:
    """Send a test email through the outbox, like any other email. Run `pmp outbox list --all` to see the result.

    Exit code 78: no transport is set, or the mail server rejected the login. Nothing was sent.
    """
    settings = load_site_settings()
    refuse_missing_transport(settings)
    sent_at = now()
    local_time_text = format_local_datetime(sent_at, settings.programme)
    email = OutgoingMessage(
        channel="mail",
        name="administrators.test_message",
        destination=normalize_mailbox(address),
        facts={"sent_at_text": local_time_text},
        key=f"administrators.test_message:{sent_at.isoformat()}",  # The outbox's deduplication key.
    )
    async with build_transport(settings) as mail_server:
        # The probe connects and logs in without sending anything. It returns None on success.
        probe_failure = await mail_server.probe()
    if isinstance(probe_failure, ServerMisconfigured):
        raise Misconfigured(f"Nothing was sent: {probe_failure.why}.")
    async with open_existing_store(settings) as store:
        await store.write(lambda tx: outbox.stage_all(tx, [email], sent_at))
    if probe_failure is not None:
        print_stderr(f"warning: {probe_failure.reply}. The relay will keep retrying.")
    if json:
        print_json({"notice": email.name, "to": email.destination, "staged_at": sent_at})
        return
    result = "sent within seconds" if settings.transport == "smtp" else f"only written to {settings.mail_folder}"
    print_line(f"The test email is in the outbox. If a relay is running, it will be {result}.")


@app.command
def templates(*, json: AsJson = False) -> None:
    """List every email template with its recipients, its rule, and when it is sent.

    The "if unconfirmed" column shows what happens when delivery cannot be confirmed: the email is either resent or held
    for an operator.

    Exit code 78: one of this site's custom templates is invalid.
    """
    build_renderer(load_site_settings()).check()
    # ``rule`` is the number of the business rule, and ``on_unknown`` says what happens if delivery is unconfirmed.
    fields = "name purpose audience rule on_unknown deadline_days digest".split()
    notices = [
        {name: getattr(notice, name) for name in fields} | {"facts": _describe_variable_types(notice.facts)}
        for notice in load_catalog()
    ]
    print_list(
        "Email templates",
        notices,
        {
            "template": "name",
            "to": "audience",
            "rule": "rule",
            "if unconfirmed": "on_unknown",
            "when": "purpose",
        },
        json=json,
        next_steps=["Run `pmp mail preview NAME` to preview an email with sample data"],
    )


@app.command
def preview(
    name: Annotated[str, Parameter(help="The template name from `pmp mail templates`.")],
    /,
    *,
    text: Annotated[bool, Parameter(negative="", help="Show the plain-text version. This is the default.")] = False,
    html: Annotated[Path | None, Parameter(help="Write the HTML version to this file.")] = None,
    open_page: Annotated[
        Path | None,
        Parameter(
            help="Write a preview page with the subject and both versions to this file, and open it in a browser."
        ),
    ] = None,
    json: AsJson = False,
) -> None:
    """Preview an email as this site would send it, using sample data.

    Exit code 1: the template does not exist.
    """
    if sum((text, html is not None, open_page is not None, json)) > 1:
        raise WrongUse("Use only one of --text, --html, --open-page and --json.")
    settings = load_site_settings()
    email = build_preview(build_renderer(settings).preview(name))
    if json:
        print_json(email)
    elif html is not None:
        _write_file(html, email.html)
    elif open_page is not None:
        _write_file(open_page, render_preview_page(email))
        if not webbrowser.open(open_page.resolve().as_uri()):
            print_stderr("No browser is available. Open the file on another machine.")
    else:
        print_line(f"From: {email.sender}\nTo: {email.to}\nSubject: {email.subject}\n\n{email.text.rstrip()}")


def _convert_date_header(date: str) -> str:
    """Convert an email's Date header to a UTC timestamp in the database's format."""
    return format_db_timestamp(parsedate_to_datetime(date).astimezone(UTC))


def _describe_variable_types(facts: Iterable[Fact]) -> dict[str, object]:
    """Return the type of each fact as in notice.toml; for a table, its fields."""
    types: dict[str, object] = {}
    for variable in facts:
        if variable.fields:
            types[variable.name] = _describe_variable_types(variable.fields)
        else:
            types[variable.name] = f"{variable.shape}?" if variable.optional else f"{variable.shape}"
    return types


def _write_file(file: Path, content: str) -> None:
    with open_for_writing(file, permissions=0o666) as out:
        out.write(content)
    print_stderr(f"Saved to {file}")
