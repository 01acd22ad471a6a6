"""Run the processes. This is the only package that wires the handlers, the database, RabbitMQ and the mail server together.

For example, `pmp run` calls ``bootstrap.py``, which starts all roles with the components that ``factory.py`` builds. A ticket
then arrives through ``broker/``, ``consumer/`` runs its handler and commits, and ``relay/`` sends the reply and the email.

* ``consumer/`` takes a message to its commit in five steps, and ``relay/`` sends what that has left in the outbox table.
  ``scheduler/`` runs the scheduled jobs and the projection. Read these three first.
* ``backlog/`` queues submissions fairly, ``broker/`` declares and checks RabbitMQ's queues, and ``recovery/`` has the journal.
* ``startup/`` assembles a process, ``settings/`` reads its settings, and ``infrastructure/`` has its logs, metrics and loops.
* ``web/`` has the HTTP API, the operators' console and the workers' health checks. ``fhir/`` translates FHIR for it.
* ``portal/`` is the optional website for users, and ``patient_report/`` renders a report for it and for the command line.
* ``sftp/`` optionally receives pharmacies' files, and ``server_common/`` has what the servers share.
* ``cli/`` is the `pmp` command, and ``command_support/`` has what it shares with the packages that work for it.
* ``operator_tools/`` has the operators' actions, ``data_import/`` reads an import's files, and ``local/`` implements `pmp up`.
* A portal or gateway in Python publishes with ``client.py``, and requests patient reports with ``history_client.py``.

The words of ``handlers`` apply here too, and so do these:

* The ``store`` is the database. Its ``read`` and ``write`` run a function in a transaction. ``no`` is the number of a row.
* An ``Envelope`` is an undecoded message, and its ``key`` is its sender and message ID. An ``Answer`` is the reply to it.
* The *inbox* table records the messages that were received, and the *outbox* has the emails, events and replies to send. The
  *backlog* has submissions that wait for their sender's turn. A *deferred* message waits for a retry or for another message, and
  a *dead letter* has failed and waits for an operator.
* A *service* is a ``run_once`` function that a loop calls until the event ``stopping`` is set. It returns how much work it has
  found, and after 0 the loop pauses. ``machine`` names the process, and a *lease* reserves rows for it for a limited time.
* ``failures`` stores the problems of a component (``part``), which become operator alerts (``needs``).
* A ``Transient`` error, such as ``StoreAway`` or ``BrokerAway``, is an outage, so the work is retried. A ``Permanent`` one is not
  retried, and ``Misconfigured`` needs an operator. A *fault* is usually a validation error.
* The *journal* is an optional RabbitMQ stream of messages and changed rows (``notes``), from which a database is recovered.
* ``programme`` has the rules' settings. Portals *seal* (encrypt) passwords to the ``sealing_key``. The ``vault`` opens them.
* A *sweep* is a scheduled job, and the *projection* derives treatments and alerts from the fills in the background.
* A *site* is one installation, but the variable ``site`` holds its settings or a server's shared state. The *entrance* is the
  HTTP API, and a *launch* opens the portal from a patient's chart in an EHR.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases
