"""Explain a wrong command line so that the next attempt can be right."""

from cyclopts import CycloptsError, MissingArgumentError, UnknownOptionError, UnusedCliTokensError
from pydantic import ValidationError

from messages.codec import fault_of
from messages.message import kinds


def describe_usage_error(error: CycloptsError) -> str:
    """Return what is wrong with the arguments, and what the command takes instead."""
    command = " ".join(("pmp", *(error.command_chain or ())))
    summary = (error.target.__doc__ or "").partition("\n")[0] if error.target else ""
    purpose = f"\nWhat it does: {summary}" if summary else ""
    if isinstance(error, UnusedCliTokensError):
        return _describe_surplus(command, error.unused_tokens or []) + purpose
    if isinstance(error, UnknownOptionError):
        option = (error.token.keyword or error.token.value).partition("=")[0]
        names = [argument.name for argument in error.argument_collection]
        return f"`{command}` has no option {option}. It takes: {', '.join([*names, '--help'])}.{purpose}"
    if isinstance(error, MissingArgumentError) and error.argument is not None:
        advice = error.argument.parameter.help or f"See `{command} --help`."
        return f"`{command}` needs a value for {error.argument.name}. {advice}"
    return str(error)


def _describe_surplus(command: str, surplus: list[str]) -> str:
    """Say that there are too many arguments. Their text is left out, because it may be a password or a patient's name."""
    if surplus in (["list"], ["show"]):
        return f'`{command}` does not take "{surplus[0]}". Leave that out, or see `{command} --help`.'
    return f"`{command}` got too many arguments. See `{command} --help`."


def describe_invalid_request(error: ValidationError) -> str | None:
    """Return why a command's options make no valid message, or None if the error is a bug."""
    details = error.errors(include_input=False)
    is_message = any(model.__name__ == error.title for model in kinds().values())
    if not is_message or any(detail["type"] == "extra_forbidden" for detail in details):
        return None
    faults = [fault_of(detail, document=None) for detail in details]
    return "The request is not valid. " + " ".join(f"{fault.field}: {fault.text.rstrip('.')}." for fault in faults)


def check_account_id(_type: object, value: str) -> None:
    """Refuse an email address where an option takes an account's ID."""
    if "@" in value:
        raise ValueError(
            "Give the account's ID, not its email address. `pmp lists accounts --administrator ADDRESS` shows the IDs."
        )
