"""Render notifications as emails, and send them.

A *notice* is a type of email, and its *facts* are its template variables.
"""
