"""Decide who may send a message: who acts, whether they still may, and whom the decision is about."""
