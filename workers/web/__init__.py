"""The role `pmp web`: the HTTP API for senders, the console for operators, and health checks and metrics for monitoring."""
