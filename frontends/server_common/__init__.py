"""Provide what the HTTP API, the console, the portal and the SFTP server share: serving, request checks, TLS and logins.

For example, a client calls the HTTP API with a user and a password. Only RabbitMQ checks these logins, so ``BrokerLogins``
opens a connection to RabbitMQ with them. If RabbitMQ accepts it, the client's messages are published over that connection.

Words with a special meaning:

* A *login* is a RabbitMQ user with its password, and ``listen`` is a server's address, as HOST:PORT.
* A *report* is a message with which a server without a database tells the workers of its failures.
* ``stopping`` is the event that is set when the process begins to shut down.

Read ``serve.py`` and ``watching.py`` for a server's life, and then ``guard.py``, ``certificates.py`` and ``broker_logins.py``.
"""
