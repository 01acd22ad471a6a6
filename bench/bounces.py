"""Compare our verdicts on real delivery reports with Sisimai's: ``python -m bench.bounces FOLDER``.

FOLDER is ``maildir/bsd`` of github.com/sisimai/set-of-emails. Perl must find Sisimai, for example through PERL5LIB.
"""

import subprocess
import sys
from collections import defaultdict
from pathlib import Path

from notifier.delivery_reports import Failure, list_email_files, parse_delivery_report
from notifier.mailboxes import open_mailbox

_REASONS = r'for my $f (@ARGV) { printf "%s\t%s\t%s\n", $f, $_->recipient->address, $_->reason for @{Sisimai->rise($f) // []} }'
_HARD_BOUNCES = frozenset({"userunknown", "hostunknown", "hasmoved", "notaccept"})
"""The reasons that Sisimai itself calls hard bounces."""


def _sisimai_reasons(files: list[Path]) -> dict[Path, dict[str, str]]:
    printed = subprocess.check_output(["perl", "-MSisimai", "-e", _REASONS, *files], text=True, errors="replace")
    reasons: dict[Path, dict[str, str]] = defaultdict(dict)
    for file, address, reason in (line.split("\t") for line in printed.splitlines()):
        reasons[Path(file)][address.casefold()] = reason
    return reasons


def _permanent_in(file: Path) -> set[str]:
    with open_mailbox(file, to_change=False) as box:
        found = [failure for mail in box.mails() for failure in parse_delivery_report(mail.beginning) or ()]
    bounces = [failure.bounced for failure in found if isinstance(failure, Failure)]
    return {bounce.address.casefold() for bounce in bounces if bounce.permanence == "permanent"}


def _compare(folder: Path) -> str:
    files = list_email_files(folder)
    reasons = _sisimai_reasons(files)
    ours = [(file.name, reasons[file].get(address, "no verdict")) for file in files for address in _permanent_in(file)]
    others = [f"  {name}: {reason}" for name, reason in ours if reason not in _HARD_BOUNCES]
    unknown_users = sum(list(by_address.values()).count("userunknown") for by_address in reasons.values())
    found = sum(reason == "userunknown" for _, reason in ours)
    return "\n".join(
        [
            f"{len(files)} files, {len(ours)} permanent verdicts, {found} of Sisimai's {unknown_users} unknown users",
            f"Another cause in Sisimai: {len(others)} ({len(others) / len(ours):.1%})",
            *others,
        ]
    )


if __name__ == "__main__":
    sys.stdout.write(_compare(Path(sys.argv[1])) + "\n")
