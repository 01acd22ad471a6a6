"""Serve the reference web portal. It uses only the public messages, and has no business rules and no database.

For example, a user opens a ticket. ``app.py`` checks her session and her permission for the page, and calls ``open_ticket``. That
function builds a ``Form``, and ``Form.send`` publishes its values as a message and waits for the reply. If the workers accept the
message, the page redirects to the new ticket. If they reject it, the form is shown again, with each error at its field. The
message's ID is derived from the form's ID, so a double click opens only one ticket.

Words with a special meaning:

* The *back end* is the workers. An ``Answer`` is their reply, and its ``faults`` are validation errors.
* A ``RequestContext`` (``context``, also called ``visit``) tells a page who the user is, and sends its messages.
* A page's *audience* is who may open it, and a user's ``rights`` are permissions. The back end still checks each message.
* A *gated* page opens only after the user has set up any required MFA and accepted the terms of use.
* A *list* is a named, paged query of the back end, and a *notice* is a message that the next page shows once.
* Tokens, IDs and encryption keys are derived from a ``BrowserSecret`` in a cookie, so any portal process can serve a request.
* A *draft* is typed text that the browser keeps until its form is saved (``drafts.py``).
* A form is *stale* if the user has signed in or out since it was shown. Its text is kept as an *unsent form*.
* A form is *outdated* if what it depends on has changed since it was shown. It is refused once (``shown_records.py``).
* A *launch* opens one patient's report from a chart in an EHR, and a *schedule* is a pasted list of patients to search for.
* ``context.visitor`` is the signed-in user or None, and ``context.posted`` is the submitted form. ``read_list`` returns a page of
  a list, and ``read_one`` one row of it. ``new_id`` makes the ID of a new record, which is the same for a double click.
* ``context.site`` is the state that all requests share. A field ``is_sent`` if its value goes into the form's message.

Read the main modules in this order:

1. ``pages/__init__.py`` explains how a page works, and ``pages/all_users/tickets.py`` has the one that is described above.
2. ``routing.py`` registers the pages, ``app.py`` handles a request, and ``request_context.py`` has what a page can do.
3. ``fields.py`` and ``forms.py`` read a form, and ``sending.py`` and ``acting.py`` turn it into a message.
4. ``cookies.py``, ``session_cache.py`` and ``cached_pages.py`` keep a browser's state.
5. ``launch/routes.py`` has the launch, and ``pasted_patients.py`` reads a schedule.
"""
