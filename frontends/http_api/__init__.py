"""Serve the HTTP API for senders (`pmp web`).

For example, a client without AMQP posts a ticket to /messages/ticket.opened, with its RabbitMQ login and an Idempotency-Key.
``HttpApi`` validates the body, publishes it with that login, and waits for the workers' reply, which becomes the response. The
API applies no business rules. If the reply does not arrive in time, the client gets a 202 and polls for it.

Words with a special meaning:

* The *entrance* is the HTTP API, and a *key* is the client's Idempotency-Key, which becomes the message ID.
* An ``Answer`` is the workers' reply to a message, and a *receipt* shows that RabbitMQ has confirmed the message.
* A *problem* is an error code, and the *guide* is the API's documentation, with a page for each message type and problem.

Read the main modules in this order:

1. ``app.py`` is the HTTP API, ``request_secrets.py`` encrypts its passwords, and ``fhir_routes.py`` adds FHIR.
2. ``guide/pages.py`` serves the guide, and ``specifications.py`` generates the OpenAPI and AsyncAPI documents.
"""
