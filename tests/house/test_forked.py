"""The tests' processes begin with the imports done. If they did not, every test would pass, and only take longer."""

import os
import sys

from tests.helpers.forked import Forked


def report(words):
    print(os.environ.get("ONLY_HERE"), *words)
    return 3 if "tests.helpers.preloaded" in sys.modules else 4


async def test_a_copy_has_the_imports_and_its_own_variables(tmp_path):
    out = tmp_path / "out"
    process = Forked(f"{__name__}:report", ["word"], {"ONLY_HERE": "yes"}, stdout=out, stderr=out)
    assert (await process.wait(), out.read_text()) == (3, "yes word\n")
