"""Find races by listing every moment at which something can fail, on real servers.

``turns`` cancels components, ``messages`` breaks the requests on a message's way, and ``lifecycle`` breaks those of a process's
start and stop. Each discovers its cases while it runs, in a process of its own (``harness``) on a special ``loop``.
"""
