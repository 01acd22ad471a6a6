"""The tables behind patient reports: fills, requests and stored replies."""
