"""Read the commands of the manual, so that the tests run what an operator would run."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Passage:
    """A page of the manual, or a part of one."""

    text: str

    def section(self, heading: str) -> Passage:
        """Return the text below a heading, up to the next heading."""
        return self._find(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)")

    def step(self, number: int) -> Passage:
        """Return a numbered step, up to the next step."""
        return self._find(rf"^(?:\*\*)?{number}\. (.*?)(?=^(?:\*\*)?{number + 1}\. |\Z)")

    def lines(self, start: str = "") -> list[str]:
        """Return the lines of the indented code blocks that begin with a text."""
        found = re.findall(rf"^ {{4,}}(?=\S)({re.escape(start)}.*)$", self.text, re.MULTILINE)
        assert found, f"No code block has a line that begins with {start!r}:\n{self.text}"
        return found

    def inline(self, start: str) -> str:
        """Return the first command within a sentence that begins with a text."""
        return self._find(rf"`({re.escape(start)}[^`]*)`").text

    def _find(self, pattern: str) -> Passage:
        match = re.search(pattern, self.text, re.MULTILINE | re.DOTALL)
        assert match, f"Nothing matches {pattern} in:\n{self.text}"
        return Passage(match[1])
