"""The parts of a running process: its shared state, its consumers, and the bulk work with its own process."""
