"""The tables of reviews and treatments, and the progress of the projection."""
