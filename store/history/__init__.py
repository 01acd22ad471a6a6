"""The tables of patients' histories: requests and stored answers."""
