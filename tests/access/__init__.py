"""Play random stories about accounts, and check that nobody gains or loses access without a decision.

A story is a series of *steps* (``steps/``), such as "An administrator suspends Ada". Each step sends real messages, and says
what they decide. The story keeps its own record of these decisions (``cast.py``), and after each step compares it with what the
people can really do (``checks.py``), with their emails (``email_checks.py``), and with the tasks and reminders about whatever
waits for them (``waits.py``) or bars them (``bans.py``). The rules that let the two differ are in ``exceptions.py``.
"""
