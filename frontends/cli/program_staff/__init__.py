"""Commands with which program staff read and maintain the program's data."""
