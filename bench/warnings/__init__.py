"""Measure how often warnings are false, and how often they are missing. See docs/warnings.md."""
