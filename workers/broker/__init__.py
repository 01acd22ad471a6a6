"""Plan, declare and check RabbitMQ's exchanges and queues, and connect to it.

For example, an operator runs `pmp topology declare`. ``plan_topology`` returns the exchanges, queues, bindings and policies, and
``declare`` creates those that are missing. When a worker starts, ``examine`` compares the broker with the same plan. If a queue's
policy would let a message be lost, the worker names that finding and does not start. `pmp doctor` shows all findings.

Words with a special meaning:

* The ``Plan`` is the topology that should exist, and a *snapshot* (``BrokerState``) is what the management API reports.
* A ``Finding`` is one result of a check. ``findings.toml`` has its text, and one that ends in *unseen* could not be checked.
* A *family* is the part of a message type before the dot. Each has a queue, and files and sign-ins have *dedicated* ones.
* All workers read a *shared* queue at once. Any other queue is *ordered*, and has one *reader*, who holds its ``ReaderLock``.
* A ``terminal`` queue collects the messages that crashed a worker too often or had no route. Nothing catches what it drops.
* A *canary* is a test message, and a *wake signal* tells the relays of other processes that the outbox has new work.
* A virtual host's *mark* is the ID of the database to which it belongs.
* ``BrokerAway`` means that RabbitMQ is temporarily unavailable, whereas ``Misconfigured`` needs an operator.

Read the main modules in this order:

1. ``topology.py`` has the plan. ``declare.py`` applies it, and ``definitions.py`` writes it as files for RabbitMQ to import.
2. ``connection.py`` opens connections. ``amqp_frames.py`` parses deliveries, and ``delivery_buffer.py`` holds them.
3. ``doctor.py`` runs the checks, with ``management.py``, ``snapshot.py``, ``comparison.py`` and ``probe.py``.
4. ``reader_lock.py`` keeps a queue to one reader, and ``database_marker.py`` keeps a virtual host to one database.
5. ``users.py`` and ``permission_patterns.py`` manage the senders' logins.
"""
