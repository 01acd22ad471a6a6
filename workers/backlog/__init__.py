"""Store pharmacies' submissions when they arrive faster than they are processed, and queue them fairly by sender.

The *backlog* is the table in which they wait for their sender's turn. A *lease* reserves some of its rows for one process for a
limited time. Read ``intake.py`` first, and then ``sender_batches.py``.
"""
