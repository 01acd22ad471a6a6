"""Compute the digests by which a change to a released migration is noticed."""

import hashlib

from store.statements import split_script

ENGINES = ("sqlite", "postgres")


def digest_of(script):
    """Return a digest that ignores comments and the width of white space."""
    return hashlib.sha256(" ".join(";".join(split_script(script)).split()).encode()).hexdigest()
