"""The `pmp import` commands and their output. The logic is in ``frontends.data_import``."""
