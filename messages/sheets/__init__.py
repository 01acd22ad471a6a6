"""The spreadsheets that `pmp import` reads and `pmp export` writes. Their columns are the fields of the rows' models."""
