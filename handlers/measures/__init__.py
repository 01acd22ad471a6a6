"""Compute the quarterly statistics for funders and prescribers, and export fills for studies (rules 126, 128, 129).

For example, an operator runs `pmp measures` for the third quarter. ``check_ready`` makes sure that the quarter has ended and that
its records are processed. ``measure`` then reads the patients a page at a time, works out what each contributes, and keeps only
the sums. Suppose that 500 patients had an opioid, and 495 of them under Medicaid. The 495 is hidden, because a reader could
subtract it and learn something about five people.

Words with a special meaning:

* A ``Measure`` is one row of the statistics, and ``Figures`` are all results of a quarter.
* A ``Cell`` is one measure in one column, either ``all`` or ``medicaid``. Its *parents* count the same fills and more.
* A cell is *small*, and is not published, if 1 to 10 people are behind it or behind its difference from a parent.
* To ``publish`` is to format the statistics with the small cells hidden. It sends no event.
* A fill's ``first_day`` counts from the quarter's first day, which is 0, and ``covered`` has its days within the quarter.
* A fill is *not assessed* if something unknown about it, such as its drug or dose, could change a measure.
* A fill's ``duty`` says whether its prescription needed a review, and whether it got one.
* A prescriber's *number* is a DEA number or an NPI, and *peers* are prescribers with the same role and specialty.
* In a study, a *code* stands for a patient, prescriber or pharmacy. It is derived from the secret ``StudyKey``.
* ``mme`` is a dose in morphine milligram equivalents. A ``Window`` says which months' fills can count for a quarter.
* ``notes`` warn a reader of missing data, and ``hints`` tell the operator what may have affected the result.

Read the main modules in this order:

1. ``results.py`` defines the measures, and ``counting.py`` has the main loop.
2. ``pages.py`` reads the records, ``fills.py`` turns them into fills, and ``patients.py`` and ``prescribers.py`` count those.
3. ``small_cells.py`` adds up the cells, and ``publishing.py`` and ``tables.py`` format them.
4. ``sweeps.py`` computes the portal's statistics, and emails prescribers the comparison from ``comparing.py``.
5. ``study.py``, ``study_rows.py`` and ``study_codes.py`` export a study's table.
"""
