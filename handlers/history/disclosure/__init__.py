"""Decide who may get a report on which patient, and record that they got it (rules 82, 85, 94 to 112).

1. ``permission.py`` checks the user and the request, and ``requested_patient.py`` finds the patient.
2. ``approved_person.py`` and ``approved_records.py`` keep an investigator to the person whom the approval names.
   ``mixed_records.py`` holds that report, and a patient's copy, while the records may be two people's.
3. ``release.py`` gives out the report and records the access. ``review_status.py`` decides whether that completes a review.
4. ``answers.py`` encrypts the reply, and ``copies.py`` stores it.
"""
