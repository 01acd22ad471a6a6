"""Run a whole site on one machine (`pmp up`), with its own RabbitMQ if none is configured.

For example, a developer runs `pmp up` in an empty folder. ``prepare_site`` starts RabbitMQ, declares the queues, creates the
database and makes a sealing key. The new site gets made-up drugs and users, and the roles and the portal start. Sample fills are
then sent, and the portal's address and the users' passwords are printed. Ctrl-C stops everything, and the next run continues with
the same data.

Words with a special meaning:

* A site is *private* (``is_private``) if no broker is configured. Only such a site gets *samples*, which are made-up data.
* A *private* server is one that this process has started, and that ends with it. A ``Node`` is the handle to such a server.
* ``local`` is the folder .local, which has the site's keys, and its *site file* tells clients how to connect.
* The *store keys* are those of the audit trail and of stored reports. The *sealing key* decrypts the passwords in messages.
* A broker's ``keeps`` says whether queued messages survive until the next run.
* ``site`` holds the site's settings, and ``say`` is a function that prints one line for the user.

Read the main modules in this order:

1. ``up.py`` has the whole sequence. ``site_broker.py`` gives it a broker, and ``site_settings.py`` its addresses.
2. ``rabbitmq.py`` finds or starts RabbitMQ, either in Docker (``container.py``) or with a script in ``scripts/``
   (``private.py``).
3. ``keys.py`` and ``site_file.py`` write the site's files.
4. ``sample_site.py``, ``sample_files.py``, ``example_drugs.py`` and ``sample_reminders.py`` add the samples.
"""
