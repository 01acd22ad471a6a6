"""Tell a sender what became of a submission, and follow up until the missing data arrives (rules 46, 47).

An *open error* is a problem that is followed up until it is closed, such as a rejected record or a file that failed.

1. ``reports.py`` builds the status report. ``report_emails.py`` mails it, and ``report_recipients.py`` decides who gets
   which part. ``stored_reports.py`` shows a contact their part later.
2. ``follow_up.py`` opens and closes errors after each submission. ``failed_files.py`` does so for a file that failed completely.
   ``awaited_values.py`` keeps what patient reports need to know about the missing records.
3. ``reminders.py`` writes the reminders, and ``error_recipients.py`` decides who gets them.
4. ``dismissed_errors.py`` lets a contact end an error that will get no correction, and ``closed_errors.py`` an administrator.
"""
