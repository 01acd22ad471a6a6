"""Run the processes. This is the only package that wires the handlers, the database, RabbitMQ and the mail server together.

For example, `pmp run` calls ``bootstrap.py``, which starts all roles with the components that ``factory.py`` builds from the
settings. A ticket then arrives through ``broker/``, and ``consumer/`` runs its handler and commits the result. ``relay/`` sends
the reply and the confirmation email. The next morning, ``scheduler/`` runs the jobs that queue the day's reminders.

These folders are the workers proper. Read the first three first:

* ``consumer/`` takes a message from RabbitMQ to its commit, in five steps.
* ``relay/`` sends the emails, events and replies that a commit has left in the outbox table.
* ``scheduler/`` runs the scheduled jobs and the projection.
* ``backlog/`` queues pharmacies' submissions fairly by sender.
* ``broker/`` declares and checks RabbitMQ's queues, and connects to it.
* ``startup/`` assembles a process, ``settings/`` reads its settings, and ``infrastructure/`` has its logs, metrics and loops.
* ``recovery/`` writes the optional journal, and recovers a database from it.

These folders are the optional servers. No message needs them on its way from RabbitMQ to its email:

* ``web/`` has the HTTP API and the operators' console, and the workers' health checks too. ``fhir/`` translates FHIR for it.
* ``portal/`` is the website for users, and ``patient_report/`` renders a report for it and for the command line.
* ``sftp/`` receives pharmacies' files, and ``server_common/`` has what these servers share.

These folders are tools:

* ``cli/`` is the `pmp` command, and ``command_support/`` has what it shares with the packages that work for it.
* ``operator_tools/`` has the operators' actions, ``data_import/`` reads an import's files, and ``local/`` implements `pmp up`.

A portal or gateway in Python publishes with ``client.py``, and requests patient reports with ``history_client.py``.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases
