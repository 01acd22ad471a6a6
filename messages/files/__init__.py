"""Read files as people, Windows and spreadsheets save them.

``archives`` gives bytes, ``text`` and ``workbooks`` lines, and ``tables`` cells. ``table_files`` joins these steps.
"""
