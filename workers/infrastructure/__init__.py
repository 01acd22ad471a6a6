"""What every process needs: logs, metrics, heartbeats, service loops, retries, startup and the handler watchdog."""
