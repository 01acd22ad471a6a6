"""Pages that every user has, such as sign-in, the account and tickets."""
