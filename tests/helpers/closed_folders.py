"""Close a folder for real, also if the tests run as root."""

import ctypes
import os
from contextlib import contextmanager

_CAPABILITIES_VERSION = 0x20080522
_IGNORE_PERMISSIONS = 0b110  # CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH


@contextmanager
def closed_to_this_user(folder):
    mode = folder.stat().st_mode
    folder.chmod(0)
    try:
        if os.geteuid():
            yield
        else:
            with _obeying_permissions():
                yield
    finally:
        folder.chmod(mode)


@contextmanager
def _obeying_permissions():
    """Give up root's privilege in this thread. Another user could not read the code, which commands import late."""
    libc = ctypes.CDLL(None)
    header, capabilities = (ctypes.c_uint32 * 2)(_CAPABILITIES_VERSION, 0), (ctypes.c_uint32 * 6)()
    assert libc.capget(header, capabilities) == 0
    effective = capabilities[0]
    capabilities[0] &= ~_IGNORE_PERMISSIONS
    assert libc.capset(header, capabilities) == 0
    try:
        yield
    finally:
        capabilities[0] = effective
        assert libc.capset(header, capabilities) == 0
