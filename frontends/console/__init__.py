"""Serve the web console for operators (`pmp web`). Its pages work without JavaScript and show no patient data.

Words with a special meaning:

* A user's ``Right`` is ``look`` to view pages, ``act`` to change something, or ``reveal`` to read a failed message.
* ``SafeText`` is a string that is marked as free of patient data. The templates can print no other strings.
* A *snapshot* is the state of the database with the operator alerts, which the console and the metrics share.
* A *cause* groups the messages that have failed for the same reason. To *rehearse* them is to do a dry run.
* ``context.site`` is the state that all pages share, and ``context.decision`` returns the operator with the reason that was
  entered. The form field "do" names the button that was pressed.

Start with ``app.py``, which lists the routes, and ``request_context.py``, which has what the pages use.
"""
