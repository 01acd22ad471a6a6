"""Every notice becomes a valid, safe and readable email."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone
from email.message import EmailMessage
from html.parser import HTMLParser

import pytest
from hypothesis import given
from hypothesis import strategies as st

from messages.errors import Invalid, Misconfigured, RecipientRefused, UnknownKind
from notifier.address import Sender
from notifier.catalog import load_catalog
from notifier.mime import Attachment
from notifier.pages import PAGES
from notifier.render import Mail, Notice, Renderer
from tests.helpers import mail_parser

NAMES = [template.name for template in load_catalog()]
PLANNED_AT = datetime(2026, 11, 24, 8, 41, 42, tzinfo=UTC)


def parsed(mail: Mail) -> EmailMessage:
    message = mail_parser.parsed(mail.content)
    assert not message.defects
    return message


def part(message: EmailMessage, subtype: str) -> str:
    body = message.get_body((subtype,))
    assert body is not None
    content = body.get_content()
    assert isinstance(content, str)
    return content


class _Page(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.open: list[str] = []
        self.attributes: list[tuple[str, str, str]] = []
        self.words: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.attributes += [(tag, name, value or "") for name, value in attrs]
        if tag not in {"meta", "br"}:
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        if self.open[-1:] != ["style"]:
            self.words.append(data)


def page_of(html: str) -> _Page:
    page = _Page()
    page.feed(html)
    page.close()
    assert page.open == []
    return page


def name_notice(name: str, **facts: object) -> Notice:
    given_facts = {"name": name, "expires_on": "2026-12-01", "days_left": 7} | facts
    return Notice("account.password_expiring", "robin@example.org", "k", given_facts, PLANNED_AT)


@pytest.mark.parametrize("name", NAMES)
def test_a_notice_renders_its_sample(renderer: Renderer, sender: Sender, name: str) -> None:
    """Text and HTML name the contact. Emails about prescription data also have the disclaimer (rules 27, 50)."""
    mail = renderer.preview(name)
    message = parsed(mail)
    assert 0 < len(mail.subject) <= 70
    assert message["Subject"] == mail.subject
    assert message["Auto-Submitted"] == "auto-generated"
    page = page_of(part(message, "html"))
    for shown in (part(message, "plain"), " ".join(page.words)):
        flat = " ".join(shown.split())
        for expected in (sender.contact_name, sender.contact_email, sender.contact_phone):
            assert expected in flat
        assert ("does not warrant" in flat) == name.startswith(("submission.", "review."))
        assert not re.search(r"\bNone\b|\{\{|\{%|Undefined|zqx", shown)


@pytest.mark.parametrize("name", NAMES)
def test_a_notice_shows_every_word_of_its_sample_in_both_parts(renderer: Renderer, name: str) -> None:
    """So there is no fact that the reader never sees or needs."""
    message = parsed(renderer.preview(name))
    text = " ".join(part(message, "plain").split())
    page = page_of(part(message, "html"))
    links = [value for _, attribute, value in page.attributes if attribute == "href"]
    html = " ".join(" ".join((*page.words, *links)).split())
    for value in renderer.template(name).sample.values():
        if isinstance(value, str) and not re.fullmatch(
            r"\d{4}-\d\d-\d\d|/.*|renew_\w+|processed|partly_accepted|refused", value
        ):
            words = " ".join(value.split())
            assert words in text + str(message["Subject"]), f"{name}: text"
            assert words in html, f"{name}: html"


@pytest.mark.parametrize("name", NAMES)
def test_a_button_is_a_paragraph_of_the_text(renderer: Renderer, name: str) -> None:
    """Its label and its address have their own lines, after an empty line."""
    text = part(parsed(renderer.preview(name)), "plain")
    for before, label in re.findall(r"^(.*)\n(.*)\nhttps?://\S+$", text, re.MULTILINE):
        assert (before, label[-1:]) == ("", ":")


@pytest.mark.parametrize("name", NAMES)
def test_the_html_fetches_nothing_and_is_accessible(renderer: Renderer, name: str) -> None:
    """No image, remote style or script. Links lead to known pages or phone numbers. The page names its language."""
    html = part(parsed(renderer.preview(name)), "html")
    page = page_of(html)
    tags = {tag for tag, _, _ in page.attributes} | set(page.open)
    assert not tags & {"img", "script", "link", "iframe", "form", "object"}
    assert ("html", "lang", "en") in page.attributes
    headers = [value for tag, name, value in page.attributes if (tag, name) == ("th", "scope")]
    assert len(headers) == html.count("<th ")
    assert set(headers) <= {"row", "col"}
    assert html.count("<h1 ") == 1
    for tag, attribute, value in page.attributes:
        assert attribute != "src"
        assert "url(" not in value
        if attribute == "href":
            assert tag == "a"
            assert value.startswith(
                (
                    "https://portal.example.org",
                    "mailto:office@example.org",
                    "tel:",
                    PAGES["renew_csp"],
                    PAGES["renew_dea"],
                )
            )


@pytest.mark.parametrize("name", NAMES)
def test_missing_optional_facts_leave_no_trace(renderer: Renderer, name: str) -> None:
    template = renderer.template(name)
    facts = {fact.name: template.sample[fact.name] for fact in template.facts if not fact.optional}
    message = parsed(renderer.preview(name, facts))
    assert "None" not in part(message, "plain") + part(message, "html")


@pytest.mark.parametrize("name", NAMES)
def test_a_missing_fact_and_an_unknown_fact_are_named(renderer: Renderer, name: str) -> None:
    """The error names the fact, but not its value."""
    template = renderer.template(name)
    for fact in template.facts:
        if not fact.optional:
            less = {key: value for key, value in template.sample.items() if key != fact.name}
            with pytest.raises(Invalid, match=rf"facts\.{fact.name} is missing"):
                renderer.preview(name, less)
    with pytest.raises(Invalid, match=r"facts\.patient is not declared") as caught:
        renderer.preview(name, {**template.sample, "patient": "secret"})
    assert "secret" not in str(caught.value)


def test_steps_of_a_ticket_become_one_mail_about_the_last(renderer: Renderer) -> None:
    """The opening and the button are those of the last step. The earlier steps are a list."""
    names = ("ticket.answered", "ticket.resolved")
    steps = [Notice(name, "bo@example.org", name, renderer.template(name).sample, PLANNED_AT) for name in names]
    mail = renderer.render_all(steps)
    text = " ".join(part(parsed(mail), "plain").split())
    assert mail.subject == "Ticket T2026-000042 has been resolved"
    assert text.startswith(
        "Your ticket has been resolved. If you are still experiencing the issue, please reply on the ticket page by Friday,"
    )
    assert "https://portal.example.org/tickets/T2026-000042 Earlier updates: - The help desk has replied" in text
    assert renderer.render_all(steps[:1]) == renderer.render(steps[0])


@pytest.mark.parametrize(("other", "has_button"), [("credential.expiring", False), ("review.due_digest", True)])
def test_renewals_alone_ask_nobody_to_sign_in(renderer: Renderer, other: str, has_button: bool) -> None:
    """A suspended user gets these reminders too."""
    names = ("credential.expiring", other)
    parts = [Notice(name, "bo@example.org", name, renderer.template(name).sample, PLANNED_AT) for name in names]
    mail = parsed(renderer.render_all(parts))
    assert ["/to-do" in part(mail, subtype) for subtype in ("plain", "html")] == [has_button] * 2


@pytest.mark.parametrize(("other", "is_alert"), [("credential.expiring", False), ("review.alert_digest", True)])
def test_a_combined_email_keeps_the_doubts_and_the_disclaimer_of_its_parts(
    renderer: Renderer, sender: Sender, other: str, is_alert: bool
) -> None:
    names = (other, "credential.expiring")
    parts = [Notice(name, "bo@example.org", name, renderer.template(name).sample, PLANNED_AT) for name in names]
    mail = parsed(renderer.render_all(parts))
    disclaimer_end = " ".join(sender.disclaimer.split()[-5:])
    for subtype in ("plain", "html"):
        text = " ".join(part(mail, subtype).split())
        assert text.count("1 uncertain") == (2 if is_alert else 0)
        assert (disclaimer_end in text) is is_alert


def test_missing_reports_of_several_pharmacies_are_one_table(renderer: Renderer) -> None:
    """The notice that lists them can use all their facts."""
    sample = renderer.template("submission.overdue").sample
    overdue = [
        Notice("submission.overdue", "chain@example.org", name, {**sample, "pharmacy": name}, PLANNED_AT)
        for name in ("First Pharmacy", "Second Pharmacy", "Third Pharmacy")
    ]
    mail = renderer.render_all(overdue)
    assert mail.subject == "Submissions overdue for 3 pharmacies"
    assert "Third Pharmacy: submission overdue for January 1, 2026" in " ".join(part(parsed(mail), "plain").split())


def test_every_attempt_gives_the_same_bytes(renderer: Renderer, sender: Sender) -> None:
    """This holds for other processes, too."""
    notice = name_notice("Robin Example")
    first = renderer.render(notice)
    assert first == renderer.render(notice) == Renderer(sender).render(notice)
    elsewhere = replace(notice, planned_at=PLANNED_AT.astimezone(timezone(timedelta(hours=-5))))
    assert renderer.render(elsewhere).content == first.content


def test_another_key_recipient_or_notice_has_another_message_id(renderer: Renderer) -> None:
    """Mail servers drop a second email with the same Message-ID."""
    notice = name_notice("Robin Example")
    others = (replace(notice, key="k2"), replace(notice, recipient="sam@example.org"))
    ids = {renderer.render(each).message_id for each in (notice, *others)}
    assert len(ids) == 3


HOSTILE = [
    "Robin\r\nBcc: evil@example.org",
    "Robin\nBcc: evil@example.org\n\nbody",
    "\u202egro.elpmaxe\u202c",
    "=?utf-8?b?QmNjOiBldmlsQGV4YW1wbGUub3Jn?=",
    "<script>alert(1)</script>",
    "{{ programme_name }}{% include 'x' %}",
    "zqx0xqz<!--zqx1xqz-->",
    "\x00\x1b[31mRobin\x7f",
    "\ud800\udfff",
    "x" * 5000,
    "\u2028\u2029\u200b\ufeff",
    "--=_boundary--",
    "'\"><a href='https://evil.example.org'>",
]


@pytest.mark.parametrize("hostile", HOSTILE)
def test_facts_cannot_change_headers_or_markup(renderer: Renderer, hostile: str) -> None:
    """Line breaks, markup, template tags and direction marks are only text."""
    innocent = parsed(renderer.render(name_notice("Robin")))
    mail = renderer.render(name_notice(hostile))
    message = parsed(mail)
    assert message.keys() == innocent.keys()
    assert [each.get_content_type() for each in message.walk()] == [each.get_content_type() for each in innocent.walk()]
    page = page_of(part(message, "html"))
    innocent_page = page_of(part(innocent, "html"))
    assert page.attributes == innocent_page.attributes
    assert not re.search("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f\u202a-\u202e]", part(message, "plain"))


@pytest.mark.parametrize("hostile", HOSTILE)
def test_no_fact_breaks_out_of_the_subject(renderer: Renderer, hostile: str) -> None:
    """The subject is one header of at most 70 characters."""
    facts = {**renderer.template("ticket.answered").sample, "number": hostile}
    notice = Notice("ticket.answered", "robin@example.org", "k", facts, PLANNED_AT)
    mail = renderer.render(notice)
    message = parsed(mail)
    assert message["Subject"] == mail.subject
    assert len(mail.subject) <= 70
    assert message["Bcc"] is None


@given(name=st.text(max_size=300), key=st.text(max_size=50))
def test_any_text_gives_a_valid_mail(renderer: Renderer, name: str, key: str) -> None:
    """It has only ASCII letters, in lines of at most 998."""
    notice = replace(name_notice(name), key=key)
    mail = renderer.render(notice)
    message = parsed(mail)
    assert mail.content.isascii()
    assert max(map(len, mail.content.split(b"\r\n"))) <= 998
    assert mail.content.count(b"\n") == mail.content.count(b"\r\n") == mail.content.count(b"\r")
    assert mail.content.endswith(b"\r\n")
    assert mail == renderer.render(notice)
    assert re.sub(r"\W", "", name) in re.sub(r"\W", "", part(message, "plain"))


@given(reason=st.text(alphabet=st.characters(categories=("L", "N", "P", "Zs")), max_size=2000))
def test_prose_in_any_script_arrives_letter_for_letter(renderer: Renderer, reason: str) -> None:
    facts = {**renderer.template("registration.rejected").sample, "reason": reason}
    message = parsed(renderer.preview("registration.rejected", facts))
    text = "".join(part(message, "plain").split())
    assert "".join(reason.split()).replace("\u00ad", "") in text


def test_an_attachment_comes_back_as_it_was(renderer: Renderer) -> None:
    rows = "check,message\r\nR11,Menge ungültig\n.\r\n"
    notice = replace(name_notice("R"), attachments=(Attachment("../faults\r\n.csv", "text/csv", rows),))
    message = parsed(renderer.render(notice))
    assert message.get_content_type() == "multipart/mixed"
    (file,) = message.iter_attachments()
    assert isinstance(file, EmailMessage)
    assert file.get_filename() == "faults_.csv"
    payload = file.get_payload(decode=True)
    assert payload == rows.encode()


def test_only_digests_have_a_list_id(renderer: Renderer) -> None:
    """Mail programs can sort them by it."""
    assert parsed(renderer.preview("review.due_digest"))["List-Id"] == "<review.due-digest.example.org>"
    assert parsed(renderer.preview("account.locked"))["List-Id"] is None


def test_a_link_leads_to_the_portal_only(renderer: Renderer) -> None:
    """A path is completed. Any other address is refused, and the error does not contain it."""
    sample = renderer.template("account.password_reset").sample
    whole = {**sample, "link": "https://portal.example.org/reset/abc"}
    assert "https://portal.example.org/reset/abc" in part(
        parsed(renderer.preview("account.password_reset", whole)), "plain"
    )
    for foreign in (
        "https://evil.example.org/reset",
        "https://portal.example.org@evil.example.org/",
        "//evil.example.org/",
        "javascript:alert(1)",
        "/x\r\ny",
        "/x\\y",
        "http://portal.example.org/reset",
    ):
        with pytest.raises(Invalid) as caught:
            renderer.preview("account.password_reset", {**sample, "link": foreign})
        assert "evil" not in str(caught.value)


def test_an_international_mailbox_is_written_as_it_is(renderer: Renderer) -> None:
    """With SMTPUTF8. Everything else in the email is ASCII."""
    mail = renderer.render(replace(name_notice("R"), recipient="jörg@example.org"))
    assert mail.recipient == "jörg@example.org"
    assert "To: <jörg@example.org>\r\n" in mail.content.decode()


def test_a_wrong_recipient_is_refused(renderer: Renderer) -> None:
    """The error does not contain the address."""
    with pytest.raises(RecipientRefused) as caught:
        renderer.render(replace(name_notice("R"), recipient="robin@example.org\r\nBcc: x@example.org"))
    assert "robin" not in str(caught.value)


def test_an_unknown_notice_is_named(renderer: Renderer) -> None:
    with pytest.raises(UnknownKind, match=r"registration\.unheard_of"):
        renderer.preview("registration.unheard_of")


def test_a_time_needs_its_zone() -> None:
    with pytest.raises(ValueError, match="aware"):
        Notice("account.locked", "r@example.org", "k", {}, datetime(2026, 1, 1))  # noqa: DTZ001


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("from_address", "pmp@example.org\r\nBcc: x@example.org"),
        ("contact_email", "nobody"),
        ("from_name", "Sample\nPMP"),
        ("portal_url", "javascript:alert(1)"),
        ("message_id_domain", "example.org>\r\n"),
    ],
)
def test_a_wrong_sender_is_refused_at_start(sender: Sender, field: str, value: str) -> None:
    """The error names the setting."""
    with pytest.raises(Misconfigured, match=field):
        replace(sender, **{field: value})  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("file_name", "shown"),
    [
        ("x" * 100 + ".dat", "Action needed: 2 of 120 records rejected – " + "x" * 24 + "..."),
        (
            "the long name of a file that somebody has written out in words.dat",
            "rejected – the long name of a file...",
        ),
        ("Übergröße_日本.dat", "rejected – Übergröße_日本.dat"),
        ("a.dat\r\nBcc: evil@example.org", "rejected – a.dat Bcc: evil@example.org"),
    ],
)
def test_a_long_file_name_is_cut_in_the_subject(renderer: Renderer, file_name: str, shown: str) -> None:
    """Even if it has no space."""
    sample = renderer.template("submission.status_report").sample
    mail = renderer.preview("submission.status_report", {**sample, "file_name": file_name})
    assert mail.subject.endswith(shown)
    assert parsed(mail)["Subject"] == mail.subject
    assert parsed(mail)["Bcc"] is None


def test_a_senders_international_domain_is_written_in_ascii(sender: Sender) -> None:
    """So every mail server accepts it."""
    own = replace(sender, from_address="pmp@bücher.example")
    mail = Renderer(replace(own, reply_to="answers@bücher.example")).preview("account.locked")
    assert mail.content.isascii()
    assert mail.sender == "pmp@xn--bcher-kva.example"
    assert mail.message_id.endswith("@xn--bcher-kva.example>")
    assert parsed(mail)["Reply-To"] == "answers@xn--bcher-kva.example"


def test_a_sender_with_letters_beyond_ascii_is_encoded(sender: Sender) -> None:
    """Readers see the name as it is."""
    mail = Renderer(replace(sender, from_name='Prüfstelle "Süd", Example')).preview("account.locked")
    assert mail.content.isascii()
    assert parsed(mail)["From"].addresses[0].display_name == 'Prüfstelle "Süd", Example'


@pytest.mark.parametrize("name", ["failed", "error_reminder", "overdue_list", "overdue", "status_report"])
def test_the_upload_page_is_not_the_only_way_to_submit(renderer: Renderer, name: str) -> None:
    message = parsed(renderer.preview(f"submission.{name}"))
    assert all("usual submission method" in " ".join(part(message, subtype).split()) for subtype in ("plain", "html"))


def test_a_pending_change_of_an_account_with_a_random_id_has_a_visible_link(renderer: Renderer) -> None:
    account_id = "0123456789abcdef" * 2
    section = {"title": "Changes", "to_do": "Decide.", "page": "admin_change", "ids": [[account_id, ""]]}
    facts = {"sections": [section | {"rows": [f"{account_id}: name change requested"]}]}
    sample = next(template.sample for template in load_catalog() if template.name == "administrators.digest")
    message = parsed(
        renderer.render(Notice("administrators.digest", "a@example.org", "k", {**sample, **facts}, PLANNED_AT))
    )
    assert "Account: name change" in part(message, "plain")
    assert ">Account</a>: name change" in part(message, "html")
