"""The table of monitored drugs: substances, strengths, daily doses and morphine milligram equivalents (rules 29, 44)."""
