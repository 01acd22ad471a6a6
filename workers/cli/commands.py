"""Every command and every exit code. The help and ``docs/reference/cli.md`` show these texts."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

COMMANDS: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        "up": ("services.processes:up", "Start everything on this machine, also a private RabbitMQ if none is set."),
        "run": ("services.processes:run", "Run worker, relay, scheduler and web in one process."),
        "worker": ("services.processes:worker", "Handle messages."),
        "relay": ("services.processes:relay", "Send emails, events and answers. Retry waiting messages."),
        "scheduler": ("services.processes:scheduler", "Start each sweep at its time."),
        "web": ("services.processes:web", "Serve the HTTP API, FHIR, the console and metrics."),
        "portal": ("services.portal:portal", "Serve the portal for applicants, users and administrators."),
        "sftp": ("services.sftp:sftp", "Serve SFTP for pharmacy gateways."),
        "console": ("operators.console:console", "Print a link that opens the console, once."),
        "migrate": ("services.processes:migrate", "Create or update the tables of the database."),
        "sweep": ("services.processes:sweep", "Run one sweep now, for a date that was missed."),
        "clock": ("operators.clock:clock", "Let sweeps run again on the dates for which a wrong clock ran them early."),
        "rebuild": ("services.processes:rebuild_app", "Compute patient data again from the records."),
        "check": ("senders.submit:check", "Check an ASAP file without sending it."),
        "submit": ("senders.submit:submit", "Send ASAP files and show each report."),
        "publish": ("senders.kinds:publish", "Send one message from a file."),
        "import": ("importing.commands:app", "Bring the data of an earlier system, and invite its users."),
        "export": ("program_staff.export:export", "Write a table into a CSV file that `pmp import` reads."),
        "measures": (
            "program_staff.measures:measures",
            "Write a quarter's figures into a CSV file, with small cells hidden.",
        ),
        "kinds": ("senders.kinds:app", "List the kinds of messages. Show how to send one."),
        "status": ("operators.status:status", "Show whether everything runs, and what needs a person."),
        "health": ("operators.health:health", "Say in one line whether something needs a person, for Nagios."),
        "messages": ("operators.messages:messages", "Find messages by kind, sender, state and time."),
        "trace": ("operators.status:trace", "Show what happened to a message, ticket, registration or file."),
        "reconcile": ("operators.status:reconcile", "Check that no message is lost or handled twice."),
        "prove": (
            "operators.integrity_check:prove",
            "Prove that every message is in one place and the audit trail is intact.",
        ),
        "backup": ("operators.integrity_check:backup", "Copy the SQLite database to a file, while everything runs."),
        "recover": ("operators.recover:recover", "Bring a restored backup up to date from the journal."),
        "pause": ("operators.pause:pause", "Pause a queue, a relay or a sweep on all machines."),
        "resume": ("operators.pause:resume", "Let a paused part work again."),
        "audit": ("operators.audit:app", "Verify the audit trail. Show who did what."),
        "admin": ("installers.admin:app", "Approve the first administrator's registration."),
        "alerts": ("program_staff.alerts:app", "List alerts that users posted about patients. Read one."),
        "dead-letters": ("operators.dead_letters:app", "List messages that failed for good. Replay or discard them."),
        "outbox": (
            "operators.outbox:app",
            "List emails, events and answers that were not sent. Send them again or discard them.",
        ),
        "mail": ("operators.mail:app", "Read the emails in the mail folder. Preview every notice."),
        "submissions": ("program_staff.submissions:app", "List the files that pharmacies sent, and see their reports."),
        "history": ("program_staff.history:app", "Show prescription histories, as users of the program see them."),
        "lists": (
            "senders.lists:lists",
            "Show a list as a portal or a pharmacy reads it: due reviews, open errors, and more.",
        ),
        "patients": ("program_staff.patients:app", "Compare patients who may be one person. Merge them, or undo it."),
        "drugs": ("program_staff.drugs:app", "Update, list or look up the drugs that must be reported."),
        "strengths": ("program_staff.drugs:strengths", "Set the strengths of opioids that are loaded as drugs."),
        "doctor": ("installers.broker:doctor", "Check whether RabbitMQ is set up correctly."),
        "topology": (
            "installers.broker:topology_app",
            "Show the queues, exchanges and policies of RabbitMQ, or create them.",
        ),
        "publishers": (
            "installers.broker:publishers_app",
            "Show who may send which messages. Add or remove a pharmacy's login.",
        ),
        "settings": ("installers.site:settings", "List every setting with its value and meaning."),
        "keys": ("installers.site:app", "Create, list and retire the keys that protect passwords and stored reports."),
        "roles": ("installers.site:roles", "List the roles of users: what they need, and what they may do."),
        "demo": ("services.checkout:demo", "In a checkout: the same as `make demo`."),
        "simulate": ("services.checkout:simulate", "In a checkout: the same as `make simulate`."),
    }
)
"""For each command, its ``module:name`` within ``workers.cli`` and its summary. A sweep is a scheduled job."""

EXITS: Mapping[int, tuple[str, str]] = MappingProxyType(
    {
        0: ("success", ""),
        1: ("a problem with the input, or a check found something wrong", "correct what the output names"),
        2: ("wrong options", "see `pmp COMMAND --help`"),
        69: ("a service does not answer, or the result is unknown", "run the same command again later"),
        70: (
            "a bug in pmp, or a message took too long and its process ended",
            "report it, and start the process again",
        ),
        78: (
            "a setting is wrong, or the database is damaged or refuses the login",
            "correct the setting that is named",
        ),
        130: ("stopped with Ctrl-C; long-running commands end with 0", ""),
        141: ("the reader of the output has ended, as in `pmp status | head`", ""),
    }
)
"""For each exit code its meaning, and what to do."""
