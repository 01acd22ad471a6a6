"""Measure patient matching on public data. See docs/evaluation.md."""
