"""The tables of help desk tickets and complaints."""
