"""The name that this machine sends to the mail server."""

import pytest

from messages.errors import Misconfigured
from notifier.smtp import SmtpSettings


@pytest.mark.parametrize("name", ["pmp", "pmp-1.example.org", "pmp.example.org.", "[192.0.2.1]"])
def test_a_domain_or_an_address_is_accepted(name):
    assert SmtpSettings("localhost", local_hostname=name).local_hostname == name


def test_a_long_invalid_name_is_rejected_at_once():
    with pytest.raises(Misconfigured):
        SmtpSettings("localhost", local_hostname="pmpworkersproduction.departmentofpublichealth_x.org")
