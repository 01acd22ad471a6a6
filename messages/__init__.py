"""Define the messages that senders publish, their envelope, and the formats of their files and values."""
