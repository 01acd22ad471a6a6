"""Render a patient report as a page for screen, paper and fax, or as plain text.

The report comes from ``handlers.history`` with its doses and assessments. This package makes no clinical judgment of its own.

For example, a report has an opioid and a benzodiazepine that overlap today. ``build_view`` turns each fill into a table row and a
bar on the timeline, and the report's indicator into a current finding. ``report_page`` renders that as one HTML file without
scripts. If the report may lack fills, the page begins with the patient and a caution.

Words with a special meaning:

* A fill is used from ``starts_on`` to ``ends_on``. Its ``no`` is its number in the report, and its ``marks`` are flags.
* An *indicator* is a period in which a risk threshold was reached, and a ``Finding`` is one with the fills that caused it.
* An ``Assessment`` is the result for one threshold (``rule``). Unless it is complete, its ``highest`` is only a lower bound.
* A *gap* is anything that the report may be missing, and a *caution* is a warning about its data.
* A *similar* person may be the same patient, but that person's fills are not in the report.
* A *repeat* is a record that may report another one's fill again, and a *doubted* days' supply is implausibly long.
* On the timeline, a ``Lane`` has the fills of one drug or class, and a *share* is a position in percent of the width.
* In the templates, r is the report, v its ``View``, a the reply to the search, and c the search criteria.

Read the main modules in this order:

1. ``page.py`` renders the templates, and ``embedded.py`` does so for the inside of another page.
2. ``view.py`` builds what the templates show.
3. ``fills.py``, ``assessments.py`` and ``gaps.py`` write the sentences, and ``wording.py`` formats dates, numbers and names.
4. ``timeline.py`` and ``labels.py`` lay out the chart.
"""
