"""Tell a sender what became of a submission, and follow up until the missing data arrives (rules 46, 47).

An *open error* says that patient reports lack something that a pharmacy has sent. This is its life, in every entrance:

1. It is opened by a rejected record (``rejected_records.py``), an accepted one that has not taken effect (``unsaved_records.py``)
   or a failed file (``failed_files.py``). A mere repetition of a stored record opens none.
2. It keeps the record's key, in which a value that may be wrong is empty, and matches any other. ``awaited_values.py`` keeps
   the valid values, and ``last_words.py`` decides which change it awaits.
3. It blocks no record. But the patient's report has a caution and is uncertain, no zero report can cover its day, and the
   pharmacy gets reminders (``reminders.py``, ``error_recipients.py``).
4. It closes when patient reports show that change or a later one, or when a void cancels its record. A record that is rejected
   again takes its place. ``follow_up.py`` does this after each submission.
5. A contact can end it by saying that nothing was dispensed (``dismissed_errors.py``). An administrator's dismissal ends only
   the reminders, unless it says that nothing is missing (``closed_errors.py``).

``reports.py`` builds the status report, and ``report_emails.py`` mails its parts to those in ``report_recipients.py``.
``stored_reports.py`` shows a contact their part later, and ``closed_faults.py`` marks its errors that have closed since.
"""
