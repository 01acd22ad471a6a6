"""The rows of lists, by feature. ``messages.list`` names the lists and has the request and the page."""
