"""The tables of patient matching, of administrators' decisions, and of alerts about patients."""
