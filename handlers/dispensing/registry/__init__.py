"""Maintain the register of dispensers, and apply its changes to the stored records (rules 40 to 43, 61, 98).

For example, an administrator registers a clinic as an opioid treatment program. The handler checks that no other dispenser has
its numbers, and protects it. A daily job then marks the records that the clinic reported earlier.

A dispenser's ``facility`` is its type, such as a treatment program.

1. ``dispensers.py`` has the handlers that register, change, exempt and close a dispenser. ``sales.py`` defines a sale.
2. ``senders.py`` decides who may report for it, and ``contact_changes.py`` and ``contact_access.py`` watch over its contacts.
3. ``treatment_programs.py`` begins and ends a program's protection.
4. ``exemption_marks.py`` and ``treatment_marks.py`` bring the marks of stored records in line with the register.
"""
