"""Commands that start processes, such as `pmp run`."""
