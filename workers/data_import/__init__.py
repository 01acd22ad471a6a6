"""Import the data of a state's previous system. Files are read as a stream, checked, and sent in batches."""
