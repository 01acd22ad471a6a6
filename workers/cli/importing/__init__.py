"""The `pmp import` commands and their output. The logic is in ``workers.data_import``."""
