"""What operators do with messages and keys. The console and the command line share it."""
