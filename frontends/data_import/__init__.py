"""Read the files of `pmp import` as a stream, check them, and send their rows to the workers in batches (rules 21, 130).

``handlers.data_import`` stores the rows.

For example, an operator runs `pmp import fills` on a vendor's spreadsheet, with --extracted-at and --complete-for. A sample shows
no wrongly mapped column, so the rows are converted to ASAP text and sent one batch at a time. Three invalid rows are written to a
file of refused rows, and because of them nothing is withdrawn yet. The operator corrects that file and imports it with the same
options. The period's fills that only older extracts contained are then withdrawn, unless many are missing or the extract seems
to have gaps. In those cases the operator must first confirm their number.

Words with a special meaning:

* An *extract* is what the previous system has exported at one time, and that time (``extracted_at``) orders a fill's versions.
* A ``Sheet`` defines one of our import tables, such as ``fills``. A *column map* translates the vendor's columns into ours.
* A *survey* is a first pass over a file, which checks the header and draws a sample of its rows.
* A ``Profile`` has the statistics of a sample or an import, in which a cell counts as understood, empty or unusable.
* A ``Stop`` is a column that looks wrong in most rows of the sample. It prevents the import, but not a dry run.
* An ``origin`` is a row as its file has it, with its line number. A batch's ``origins`` parallel its message's rows.
* A row is ``refused`` if the checks here or the workers reject it.
* A row is ``repeated`` if it changed nothing. That includes the rows that gave way to newer data or a decision (``superseded``),
  and those whose batch an earlier run has handled (``skipped``).
* ``seq`` is the number that a message got when it was first handled, which shows whether a reply is from an earlier run.
* A ``Snapshot`` holds what the operator says about an extract of fills, and its ``settle`` compares that with earlier ones.
* To *withdraw* a fill is to void it because a newer, complete extract lacks it. That removes it from patient reports.

Read the main modules in this order:

1. ``job.py`` runs one import from the checks to the end. ``frontends.cli.importing.run`` creates the job.
2. ``batches.py`` reads spreadsheets. ``fills.py`` and ``fill_checks.py`` read and check fills, including ASAP files.
3. ``profile.py`` and ``stops.py`` judge the mapping.
4. ``sending.py`` sends the batches and continues an interrupted import, and ``refused.py`` writes the refused rows.
5. ``sent_fills.py``, ``snapshot.py`` and ``missing_fills.py`` find and withdraw the fills that an extract lacks.
6. ``license_list.py`` and ``missing_links.py`` finish the imports of a license list and of delegates.
"""
