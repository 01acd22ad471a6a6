"""Take a submission from its arrival to the stored records (rules 45 to 50).

Submissions take effect in the order of their creation, and a tie goes to the later arrival (rule 49). Records take effect in
their submission's order: a void removes, a revision replaces, and a new record only fills a vacancy. The main exception is in
``handlers.dispensing.checks.replacements``. No rule sorts every submission correctly, so any other ambiguous order gets a
warning, and no further guess.

1. ``submissions.py`` has ``store_submission``, the path of a file or a list of records. ``records.py`` has the fast path
   of single records, which ``_single_submissions.py`` leads back to the first if they have an error.
2. ``_attempts.py`` recognizes a submission that was sent before, and ``repeats.py`` decides what remains to be done for it.
3. ``_record_runs.py`` stores the records, and ``submitted_days.py`` stores the days that they report.
4. ``_file_voids.py`` voids a whole transaction, and ``discarded.py`` treats a discarded one as a failed file.
5. ``contacts.py`` accepts the files that a pharmacy's contact sends through a portal, and ``zero_reports.py`` its zero reports.
"""
