"""Remove a container when standard input ends: ``python container_guard.py NAME [--with-volume]``.

Standard input is a pipe from the process that starts the container. It closes when that process ends for any reason.
``--with-volume`` also removes the volume of the same name, unless the word ``keep`` came through the pipe.
"""

import sys
from contextlib import suppress

STOP_SECONDS = 20


def remove(name: str, *, with_volume: bool = False) -> None:
    """Stop a container in an orderly way and remove it, if it exists."""
    import docker  # type: ignore[import-untyped]  # noqa: PLC0415 - slow, and not needed without Docker

    with docker.from_env().api as engine:
        with suppress(docker.errors.APIError):  # the removal ends it in any case
            engine.stop(name, timeout=STOP_SECONDS)
        with suppress(docker.errors.NotFound):
            engine.remove_container(name, v=True, force=True)  # `v` means only volumes without a name
        if with_volume:
            with suppress(docker.errors.NotFound):
                engine.remove_volume(name)


if __name__ == "__main__":
    is_kept = sys.stdin.read() == "keep"
    remove(sys.argv[1], with_volume="--with-volume" in sys.argv and not is_kept)
