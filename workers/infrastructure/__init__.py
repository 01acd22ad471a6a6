"""Provide what every process needs: logs, metrics, heartbeats, service loops, retries and the handlers' watchdog.

For example, ``run_until_stopped`` calls the function that sends emails again and again, and pauses whenever it finds no work. If
RabbitMQ or the database is unavailable, the loop waits and tries again. It does so after a bug too, but then ``FailureTracker``
also stores the failure, so that it can become an operator alert.

Words with a special meaning:

* A *service* is a function, usually named "run_once", that such a loop calls until the event ``stopping`` is set. It returns how
  much work it has found, and after 0 the loop pauses.
* A *component*, or ``part``, is a service, consumer, scheduled job or health check whose failures are tracked.
* ``machine`` is the name of a process, usually HOST:PID, and its *heartbeat* records in the database that it is running.
* The ``Watchdog`` ends the process if a handler is stuck, so that RabbitMQ delivers its messages again.

Read ``service_loop.py`` and ``process.py`` first, and then ``logs.py``, which keeps patient data out of the log.
"""
