"""Serve the HTTP API for senders and the console for operators (`pmp web`), and the health checks and metrics of all roles.

For example, a client without AMQP posts a ticket to /messages/ticket.opened, with its RabbitMQ login and an Idempotency-Key.
``HttpApi`` validates the body, publishes it with that login, and waits for the workers' reply, which becomes the response. The
API applies no business rules. If the reply does not arrive in time, the client gets a 202 and polls for it.

Words with a special meaning:

* The *entrance* is the HTTP API, and a *key* is the client's Idempotency-Key, which becomes the message ID.
* An ``Answer`` is the workers' reply to a message, and a *receipt* shows that RabbitMQ has confirmed the message.
* A *problem* is an error code, and the *guide* is the API's documentation, with a page for each message type and problem.
* A console user's ``Right`` is ``look`` to view pages, ``act`` to change something, or ``reveal`` to read a failed message.
* ``SafeText`` is a string that is marked as free of patient data. The console's templates can print no other strings.
* A *snapshot* is the state of the database with the operator alerts, which the console and the metrics share.
* A *cause* groups the messages that have failed for the same reason. To *rehearse* them is to do a dry run.
* In the console, ``context.site`` is the state that all pages share, and ``context.decision`` returns the operator with the
  reason that was entered. The form field "do" names the button that was pressed.

Read the main modules in this order:

1. ``role.py`` starts the servers, and ``health.py`` has the endpoints for monitoring.
2. ``http_api.py`` is the HTTP API, ``request_secrets.py`` encrypts its passwords, and ``fhir_routes.py`` adds FHIR.
3. ``console/app.py`` lists the console's routes, and ``console/request_context.py`` has what its pages use.
4. ``guide/pages.py`` serves the guide, and ``specifications.py`` generates the OpenAPI and AsyncAPI documents.
"""
