"""The tables that only a switch from another system needs."""
