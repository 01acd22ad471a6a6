"""The path of a message from its delivery by RabbitMQ to its acknowledgment.

``QueueConsumer._work`` (queue_consumer.py) takes the deliveries that have arrived as one batch and passes it to
``Quarantine.process`` (quarantine.py). That makes one ``Attempt`` of the new messages and a separate one of each redelivered
message. ``Processor.process`` (processor.py) runs each attempt through five steps:

1. **Prepare.** Check the sender, decode the body and do slow work, all outside the transaction.
2. **Claim.** Insert the messages into the inbox table (sources.py). A message that is already there is a duplicate.
3. **Handle.** Run the handlers. Write each outcome, its audit entry and its outgoing messages (outcome_writer.py).
4. **Commit.** Steps 2 and 3 run inside one transaction, which ``_commit`` opens and commits. If the site has a journal, it then
   publishes the transaction's change record.
5. **Reply.** Wake the relay, which sends what is in the outbox table, and send the replies that are never stored (replies.py).
   The handler's ``ReplyPolicy`` decides which way a reply takes.

When the batch returns, ``QueueConsumer._work`` acknowledges it. After a crash at any earlier point RabbitMQ delivers the batch
again, and step 2 recognizes the messages that were already committed.

Two detours lead into the same five steps:

* Pharmacies' submissions first pass ``workers.backlog.intake``. It can store a message in the backlog table, and the delivery is
  then acknowledged. ``workers.backlog.sender_batches`` processes the message later.
* A message that failed or lacks a prerequisite is stored in the table of deferred messages by step 3, and is acknowledged like
  any other. deferred.py processes it again when it is due.

``workers.startup.consumers`` connects these parts for each queue.
"""
