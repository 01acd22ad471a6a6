"""Measure what the product concludes about prescribers and pharmacies, and whom it notifies. See docs/evaluation.md."""
