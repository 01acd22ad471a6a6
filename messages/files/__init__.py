"""Read files as people, Windows and spreadsheets save them: ``archives`` gives bytes, ``text`` lines, ``tables`` cells."""
