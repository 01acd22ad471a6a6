"""Take a message from its delivery by RabbitMQ to its acknowledgment.

Suppose that three new tickets arrive together. ``QueueConsumer`` (``queue_consumer.py``) receives them, and its ``Lanes``
(``_lanes.py``) pass them as one batch to ``Quarantine.process`` (``quarantine.py``). That makes one ``Attempt`` of the new
messages, and would make a separate one of each suspect message. ``Processor.process`` (``processor.py``)
runs each attempt through five steps:

1. **Prepare.** Check the sender, decode the body and do slow work, all outside the transaction.
2. **Claim.** Insert the messages into the inbox table (``sources.py``). A message that is already there is a duplicate.
3. **Handle.** Run the handlers. Write each outcome, its audit entry and its outgoing messages (``outcome_writer.py``).
4. **Commit.** Steps 2 and 3 run inside one transaction, which ``_commit`` opens and commits. If the site has a journal, it then
   publishes the transaction's change record.
5. **Reply.** Wake the relay, which sends what is in the outbox table, and send the replies that bypass that table
   (``replies.py``). The handler's reply policy decides which way a reply takes.

When the batch returns, ``Lanes._settle`` acknowledges it. After a crash at any earlier point RabbitMQ delivers the batch
again, and step 2 recognizes the messages that were already committed.

Two detours lead into the same five steps:

* Pharmacies' submissions first pass ``workers.backlog.intake``. It can store a message in the backlog table, and the delivery is
  then acknowledged. ``workers.backlog.sender_batches`` processes the message later.
* A message that failed or lacks a prerequisite is stored in the table of deferred messages by step 3, and is acknowledged like
  any other. ``deferred.py`` processes it again when it is due.

Words with a special meaning:

* An ``Attempt`` is one try at processing some messages in one transaction, and its ``Source`` says where they come from.
* A *prerequisite* is a record that must exist before a message can take effect, such as the ticket that it answers.
* ``Wait`` is the decision to defer a message, and ``Dead`` is the decision to make it a dead letter (``attempt.py``).
* An *answer* is a reply, and a ``turn`` is one sender's batch from the backlog.

Read the modules in the order above, and then ``single_reader.py`` and ``decision_lock.py``, which keep several workers from
overtaking each other. ``workers.startup.consumers`` connects these parts for each queue.
"""
