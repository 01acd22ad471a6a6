"""Define what each state sets for its program: deadlines, thresholds, the calendar, user roles and senders' permissions.

This package handles no message. Handlers and scheduled jobs get its values through their context.

For example, a site sets PMP_PROGRAMME__PASSWORD_DAYS to 60. The value is validated at startup and becomes the field
``password_days`` of the ``Policy``. When a user sets a password, the handler reads it from the context, and stores a date of
expiration that is 60 days away in the program's time zone.

Words with a special meaning:

* The ``Policy`` has the numbers and switches of the business rules. Its ``first_day`` is the day on which the site goes live.
* A ``Role`` says what a user must provide to register, and may do afterward. A *profile* is a set of values that roles share.
* A *publisher*, or *broker user*, is a sender's RabbitMQ user. An *added* one is stored in the database instead of the settings,
  and may only submit dispensing data.
* ``speaks_for`` lists the groups of people, such as applicants, on whose behalf a publisher may send messages.

Read the main modules in this order:

1. ``policy.py`` has the settings, and ``dates.py`` computes business days from them.
2. ``roles.toml`` has the default roles, and ``roles.py`` loads them together with a site's own.
3. ``publishers.py`` decides which sender may send which message, and ``schedule.py`` has the times of the scheduled jobs.
"""
