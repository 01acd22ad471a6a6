"""The test of promises: whatever happens in a random story, what the product has told its users stays true.

For example, Ada searches for a patient and is told that her review is complete. She prescribes, closes her account and
registers again. Her prescription must not become a missed review.

``stories.py`` invents such a story from ``steps/``, which act on the site in ``world.py`` and keep a ``diary.py``. Afterward,
``checks/`` compare the diary with what users see (``sight.py``). ``play.py`` shrinks a story that breaks a promise.
"""
