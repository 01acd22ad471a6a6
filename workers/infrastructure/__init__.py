"""Logs, service loops, retries, process start and time limit."""
