"""Derive treatments, due reviews and clinical alerts from the dispensation records, in the background.

Start with ``projection.py``, which decides what is computed next. The rules are in ``handlers.reviews``.
"""
