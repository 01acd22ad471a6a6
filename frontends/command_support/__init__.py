"""What the command line shares with the packages that work for it: file access, notices and usage errors."""
