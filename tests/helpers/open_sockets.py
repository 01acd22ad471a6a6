"""Find the sockets that are still open when their event loop closes.

Python reports such a socket only when it is garbage collected. That happens in a later, unrelated test.
"""

import asyncio

left_open = []
"""A description of each socket that was found. The test that reads the list also empties it."""


def watch_event_loops():
    """Make every event loop record and close its open sockets before it closes."""
    close_loop = asyncio.SelectorEventLoop.close

    def close_sockets_and_loop(loop):
        # asyncio has no public list of a loop's transports.
        for transport in list(loop._transports.values()):
            socket = transport.get_extra_info("socket")
            if socket is not None and socket.fileno() != -1:
                left_open.append(f"{socket} of {type(transport.get_protocol()).__name__} was left open.")
                transport.abort()
        if left_open and not loop.is_closed():
            loop.run_until_complete(asyncio.sleep(0))  # An aborted transport closes its socket in the next iteration.
        close_loop(loop)

    asyncio.SelectorEventLoop.close = close_sockets_and_loop
