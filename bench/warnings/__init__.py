"""Measure how often warnings are false, and how often they are missing. See docs/evaluation.md."""
