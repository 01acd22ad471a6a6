"""Treatments, review duties and clinical alerts."""
