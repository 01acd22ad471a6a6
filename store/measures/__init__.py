"""The data from which the quarterly statistics are calculated, and the published results."""
