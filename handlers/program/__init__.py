"""What each state sets for its program: the numbers of the rules, the calendar, roles and publishers."""
