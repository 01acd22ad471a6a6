"""Keep the import path of releases 0.1.0 and 0.2.0. The check is in ``handlers.rights``."""

from handlers.rights.staff import check_administrator

__all__ = ["check_administrator"]
