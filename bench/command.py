"""Run `pmp` as a module, so that the stage can start it like its other processes."""

from workers.cli import main

if __name__ == "__main__":
    raise SystemExit(main())
