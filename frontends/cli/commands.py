"""Every command and every exit code. The help and ``docs/reference/cli.md`` show these texts."""

from collections.abc import Mapping
from types import MappingProxyType

COMMANDS: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        "up": (
            "services.processes:up",
            "Start the complete system on this machine, including a local RabbitMQ if none is configured.",
        ),
        "run": ("services.processes:run", "Run the worker, relay, scheduler and web server in one process."),
        "worker": ("services.processes:worker", "Process messages from RabbitMQ."),
        "relay": ("services.processes:relay", "Send emails, events and replies. Retry deferred messages."),
        "scheduler": ("services.processes:scheduler", "Run the scheduled jobs."),
        "web": ("services.processes:web", "Serve the HTTP API, FHIR, the console and metrics."),
        "portal": ("services.portal:portal", "Serve the portal for applicants, users and administrators."),
        "sftp": ("services.sftp:sftp", "Serve SFTP for pharmacy gateways."),
        "console": ("operators.console:console", "Print a one-time sign-in link for the operator console."),
        "migrate": ("services.tables:migrate", "Create or update the database tables."),
        "move": ("installers.move:move", "Move a stopped site from SQLite to PostgreSQL."),
        "sweep": ("services.sweep:sweep", "Run a scheduled job now, for a date that was missed."),
        "clock": ("operators.clock:clock", "Reset scheduled jobs that ran early because the system clock was wrong."),
        "rebuild": ("services.tables:rebuild_app", "Recompute patient data from the dispensation records."),
        "check": ("senders.submit:check", "Validate an ASAP file without submitting it."),
        "submit": ("senders.submit:submit", "Submit ASAP files and show each file status report."),
        "publish": ("senders.publish:publish", "Publish one message from a file."),
        "import": ("importing.commands:app", "Import data from a previous system, and invite its users."),
        "export": ("program_staff.export:export", "Export a table as CSV, for `pmp import` or for a study."),
        "measures": ("program_staff.measures:measures", "Export quarterly statistics, with small counts suppressed."),
        "kinds": ("senders.kinds:app", "List the message types, and show how to send each one."),
        "status": ("operators.status:status", "Show operator alerts, queues and failed messages."),
        "health": ("operators.health:health", "Summarize the operator alerts in one line, for Nagios."),
        "messages": ("operators.messages:messages", "Find messages by type, sender, state and time."),
        "trace": ("operators.trace:trace", "Show the history of a message, ticket, registration or file."),
        "reconcile": ("operators.reconcile:reconcile", "Check that no received message was lost or processed twice."),
        "prove": ("operators.integrity_check:prove", "Run a full integrity check."),
        "backup": ("operators.backup:backup", "Back up the SQLite database while the system is running."),
        "recover": ("operators.recover:recover", "Bring a restored backup up to date from the journal."),
        "pause": ("operators.pause:pause", "Pause a queue, relay or scheduled job on all machines."),
        "resume": ("operators.pause:resume", "Resume a paused queue, relay or scheduled job."),
        "audit": ("operators.audit:app", "Verify or search the audit trail."),
        "admin": ("installers.admin:app", "Approve the first administrator's registration."),
        "alerts": ("program_staff.alerts:app", "List or read the patient alerts that users have posted."),
        "dead-letters": ("operators.dead_letters:app", "List, replay or discard messages that failed permanently."),
        "outbox": ("operators.outbox:app", "List, resend or discard unsent emails, events and replies."),
        "mail": ("operators.mail:app", "Read emails in the mail folder, preview templates, and manage bounces."),
        "submissions": ("program_staff.submissions:app", "List pharmacy submissions and view file status reports."),
        "history": ("program_staff.history:app", "Request patient reports as a user of the program."),
        "lists": (
            "senders.lists:lists",
            "Show a list that portals or pharmacies use, such as reviews due or open errors.",
        ),
        "patients": ("program_staff.patients:app", "Review possible patient matches. Merge or separate records."),
        "drugs": ("program_staff.drugs:app", "Update, list or look up the drugs that must be reported."),
        "strengths": ("program_staff.drugs:strengths", "Set the strengths of opioids in the drug table."),
        "doctor": ("installers.doctor:doctor", "Check the RabbitMQ configuration."),
        "topology": ("installers.broker:topology_app", "Show or create the RabbitMQ queues, exchanges and policies."),
        "publishers": (
            "installers.broker:publishers_app",
            "Show publisher permissions. Add or remove a pharmacy's login.",
        ),
        "settings": ("installers.site:settings", "List every setting with its value and description."),
        "keys": ("installers.keys:app", "Create, list and retire the keys that protect passwords and stored reports."),
        "roles": ("installers.site:roles", "List the user roles with their requirements and permissions."),
        "demo": ("services.checkout:demo", "Run `make demo` (requires a source checkout)."),
        "simulate": ("services.checkout:simulate", "Run `make simulate` (requires a source checkout)."),
    }
)
"""For each command, its ``module:name`` within ``frontends.cli`` and its summary."""

GROUPS: Mapping[str, tuple[str, ...]] = MappingProxyType(
    {
        "Run the system": ("up", "run", "worker", "relay", "scheduler", "web", "portal", "sftp", "demo", "simulate"),
        "Send files and messages": ("check", "submit", "publish", "kinds"),
        "Monitor and inspect": (
            "status", "health", "doctor", "reconcile", "prove", "console", "messages", "trace", "audit", "mail",
        ),
        "Repair and recover": ("dead-letters", "outbox", "pause", "resume", "sweep", "clock", "rebuild", "backup", "recover"),
        "Manage program data": (
            "history", "patients", "alerts", "submissions", "lists", "drugs", "strengths", "import", "export", "measures",
        ),
        "Set up a site": ("settings", "migrate", "move", "topology", "publishers", "keys", "roles", "admin"),
    }
)  # fmt: skip
"""The headings of ``pmp --help``. Each command is under exactly one of them."""

GUESSES: Mapping[str, str] = MappingProxyType(
    {
        "status": "queue queues monitor jobs",
        "publish": "send post message",
        "submit": "send upload",
        "check": "validate",
        "kinds": "types schema schemas",
        "up": "start serve init",
        "mail": "email emails templates preview bounces",
        "sweep": "job jobs cron remind reminders",
        "dead-letters": "dlq failed errors replay retry",
        "settings": "config configuration",
        "lists accounts": "user users account accounts",
        "lists registrations": "registration registrations",
        "lists open_tickets": "ticket tickets",
        "history": "search report",
        "trace": "log logs",
        "recover": "restore",
        "admin approve": "approve",
        "pause": "stop",
        "--version": "version",
    }
)
"""The words that people try for a command. They are no commands, but their error names it."""

CHECKS: Mapping[str, str] = MappingProxyType(
    {
        "status": "What needs attention right now? Start here.",
        "health": "Are there any alerts? One line and an exit code for a monitoring system. Does not connect to RabbitMQ.",
        "doctor": "Is RabbitMQ configured correctly? Run it after installing or changing the broker.",
        "reconcile": "Is every received message accounted for, exactly once?",
        "prove": "Is the stored data intact? Runs `reconcile`, and also verifies the audit trail, keys and journal.",
    }
)
"""The question that each of the similar diagnostic commands answers."""

EXITS: Mapping[int, tuple[str, str]] = MappingProxyType(
    {
        0: ("success", ""),
        1: ("the input is invalid, or a check found a problem", "correct the problem shown in the output"),
        2: ("invalid options", "see `pmp COMMAND --help`"),
        69: ("a service is unavailable, or the result is unknown", "run the same command again later"),
        70: (
            "a bug in pmp, or the process exited because a message took too long",
            "report it, and restart the process",
        ),
        78: (
            "a setting is invalid, or the database is damaged or rejected the login",
            "correct the setting shown in the output",
        ),
        130: ("interrupted with Ctrl-C; long-running commands exit with 0", ""),
        141: ("the output pipe was closed, as in `pmp status | head`", ""),
    }
)
"""For each exit code its meaning, and what to do."""
