"""`pmp import`: bring the data of a state's earlier system. Files are read as a stream and sent in batches."""
