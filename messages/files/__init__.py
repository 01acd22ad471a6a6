"""Read files in the forms in which people, Windows and spreadsheets save them.

``archives`` unpacks a file into bytes, ``text`` and ``workbooks`` turn bytes into lines, and ``tables`` turns lines into
cells. ``table_files`` combines these steps.
"""
