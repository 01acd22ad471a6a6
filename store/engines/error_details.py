"""Describe a database error without its text, which may contain the values of a row."""

from traceback import walk_tb

_ENGINES = "store/engines/"


def _find_statement(error: BaseException) -> str | None:
    """Return the name of the SQL statement that raised an error. It is the argument ``statement`` of the engine's method."""
    for frame, _ in walk_tb(error.__traceback__):
        if _ENGINES in frame.f_code.co_filename and isinstance(name := frame.f_locals.get("statement"), str):
            return name
    return None


def describe_error(name: str, error: BaseException) -> str:
    """Add the SQLSTATE and the statement to an error's name, as in ``DiskFullError, SQLSTATE 53100, statement tickets.open``."""
    # If the rollback has failed too, its error is raised, and the statement's error is only the context.
    errors = [error] if error.__context__ is None else [error, error.__context__]
    details = [name]
    if sqlstate := next(filter(None, (getattr(raised, "sqlstate", None) for raised in errors)), None):
        details.append(f"SQLSTATE {sqlstate}")
    if statement := next(filter(None, map(_find_statement, errors)), None):
        details.append(f"statement {statement}")
    return ", ".join(details)
