"""Answer with a patient's prescription history (rules 80 to 119 in docs/rules.md)."""
