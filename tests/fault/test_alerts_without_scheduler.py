"""A relay emails the urgent alerts, although no other process runs."""

from contextlib import AsyncExitStack
from datetime import timedelta
from email import message_from_bytes

from tests.fault.mishaps.stage import Stage
from tests.helpers.mail_sink import MailSink
from tests.helpers.site import until


async def test_a_relay_alone_emails_that_no_worker_and_no_scheduler_runs(file_site, rabbitmq):
    async with AsyncExitStack() as stack:
        sink = await stack.enter_async_context(MailSink())
        file_site.more |= {
            "PMP_TRANSPORT": "smtp",
            "PMP_SMTP_HOST": sink.host,
            "PMP_SMTP_PORT": str(sink.port),
            "PMP_OPERATORS_ON_CALL": '["ops@state.test"]',
        }
        stage = Stage(file_site, rabbitmq, stack)
        await stage.start("relay")
        await stage.later(timedelta(minutes=1))
        assert file_site.counted.rows("SELECT DISTINCT state FROM outbox") == [("due",)]  # This is the grace.

        await stage.later(timedelta(minutes=5))

        await until(lambda: len(sink.mails) == 2, "the emails arrive")
    assert {mail.recipient for mail in sink.mails} == {"ops@state.test"}
    assert all(message_from_bytes(mail.content)["Subject"].startswith("Urgent") for mail in sink.mails)
    assert file_site.counted.rows("SELECT need FROM alarms ORDER BY need") == [("nobody_consumes",), ("sweep_missed",)]
