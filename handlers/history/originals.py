"""Keep the names that version 0.1.0 had here. Their home is ``handlers.dispensing.originals``."""

from handlers.dispensing.originals import Original, read_original

__all__ = ["Original", "read_original"]
