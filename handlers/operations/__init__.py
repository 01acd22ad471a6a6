"""Operator alerts, bounced email, data retention and the administrators' daily digest."""
