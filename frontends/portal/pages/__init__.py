"""The pages of the portal, grouped by audience.

A page is a function that ``routing.page`` registers with a path and the permissions that may open it. It serves both
GET and POST. It builds its forms and calls ``Form.send``, which returns the back end's reply only if that form was
posted and its message was accepted. The page then redirects with a confirmation. Otherwise it renders its template,
with any errors.
"""
