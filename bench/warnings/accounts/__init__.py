"""A benchmark of accounts, emails and the Dashboard at the size of a state, through two years."""
