"""Let people and other programs reach the workers. No other package imports this one.

* ``cli/`` is the `pmp` command, and ``cli/commands.py`` lists its commands. It uses ``data_import/`` for imports and ``local/``
  for `pmp up`, which runs everything on one machine. ``command_support/`` has the commands' helpers.
* ``console/`` is the operators' web console.
* ``http_api/`` publishes messages for senders without AMQP, and ``fhir/`` adds FHIR, the protocol of health records.
* ``portal/`` is the optional website for users, and ``patient_report/`` renders a report for it and for the command line.
* ``sftp/`` optionally receives pharmacies' files.
* ``servers/`` starts these servers, and ``server_common/`` has what they share.

Business rules belong in ``handlers``. The portal and the SFTP server have no database, and only send messages.
"""
