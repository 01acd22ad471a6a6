"""Print the sample, the fields and the replies of a message type, as the HTTP API's guide shows them."""

from frontends.cli.output import print_line, print_wrapped
from frontends.http_api.guide.descriptions import describe_errors, describe_result
from frontends.http_api.guide.fields import describe_fields
from messages.envelope import JSON
from messages.message import Message, sealed_fields
from messages.samples import load_plain_sample


def print_sample(model: type[Message]) -> None:
    """Print a body that `pmp publish` accepts."""
    for line in load_plain_sample(model).splitlines():
        print_line(line)
    print_line()
    print_wrapped(f"To send this sample, save it in a file and run `pmp publish {model.kind} FILE --wait`.")


def print_body_fields(model: type[Message]) -> None:
    """Print what each field of the body may contain, and what it means."""
    if model.content_type != JSON:
        print_line("Body: the contents of an ASAP file. Validate it with `pmp check`.")
        return
    print_line("Fields")
    for row in describe_fields(model):
        facts = "; ".join(filter(None, (row.requirement.lower(), row.content)))
        print_wrapped(f"{row.path} ({facts}) {row.description}".rstrip(), indent="  ", rest="      ")
    if sealed_fields(model):
        print_wrapped(
            "Secret fields: `pmp publish` and the HTTP API take them in plain text, and encrypt them. "
            "Your own AMQP client must do that itself, as `pmp keys public --help` explains."
        )


def print_replies(model: type[Message]) -> None:
    """Print what an accepted message returns, and the codes with which one is rejected."""
    print_wrapped(
        "Reply: a JSON object whose `status` is accepted, partly_accepted, waiting, refused or failed. "
        f"{describe_result(model)}".rstrip()
    )
    if problems := describe_errors(model):
        print_line("Error codes of this message type")
    for problem in problems:
        print_wrapped(f"{problem.code}: {problem.cause} {problem.remedy}", indent="  ", rest="      ")
