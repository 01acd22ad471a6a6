"""Answer with a patient's prescription history (rules 80 to 119)."""
