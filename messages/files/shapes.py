"""Detect damaged rows in a CSV file (shifted, split in two, or truncated) by comparing each row with its neighbors.

RFC 4180 (2.4) requires every row to have as many cells as the header. Programs that deviate from this do so in many rows,
by adding trailing separators or by dropping empty cells at the end. Damage affects only a few rows.

For example, under a header of five columns, hundreds of rows with four cells are intact: the program drops empty last
cells. But if all other rows have five cells, a row with three followed by another with three is one row split by a line
break.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, pairwise
from typing import Final, Literal

type Cells = list[str]
Ending = Literal["line_break", "none", "open_quotation"]
"""How a row ends: with a line break, with the end of the file, or inside a quoted value."""
type RawRow = tuple[int, Cells, Ending]
"""A row's first line number, its raw cells, and how it ends."""

_BLOCK_ROWS: Final = 250
_BLOCK_CHARS: Final = 1_000_000
_RUN_ROWS: Final = 3
"""This many equally short rows in a row are intact. Excel drops empty cells in blocks of 16 rows, or fewer at the end."""
_CODE_DIGITS: Final = 5
"""A value with this many digits counts as a code of fixed length, such as a ZIP code or a date."""
_ROWS_FOR_NEVER_EMPTY: Final = 10
"""A column that is filled in this many rows, without exception, is assumed never to be empty."""
_SHORT_ROWS_MIN: Final = 2
_ROWS_PER_SHORT_ROW_MAX: Final = 100
"""Two short rows, and at least one in a hundred, show that a program drops empty cells."""
_DOUBTED_SHORT_ROWS_MIN: Final = 3
_DOUBTED_ROWS_PER_SHORT_ROW_MAX: Final = 4
"""It takes more if other rows do end with an empty cell."""


class RowShapeChecker:
    """Learn how many cells the rows of one file have, and flag the rows that deviate.

    Args:
        header: the header's cells.
        width_min: the number of cells up to the last required column.
    """

    def __init__(self, header: Sequence[str], width_min: int) -> None:
        self._width, self._width_min = len(header), width_min
        self._named_width = max((index for index, name in enumerate(header, start=1) if name.strip()), default=0)
        self._full_width = 0  # The number of cells in a complete row. It is inferred from the first rows.
        self._drops_cells = False  # Whether the file's producer omits empty cells at the end of a row.

    def has_surplus(self, cells: Cells) -> bool:
        """Return whether a row has text after the last named column."""
        return len(cells) > self._named_width and any(map(str.strip, cells[self._named_width :]))

    def judged(self, rows: Iterable[RawRow]) -> Iterator[tuple[int, Cells, bool]]:
        """Yield each row's line number, its cells, and whether it is intact. Only three blocks are in memory at a time."""
        before: list[RawRow] = []
        for block, after in pairwise(chain(_group_into_blocks(rows), [[]])):
            rows_in_view = [*before, *block, *after]
            counts = [len(cells) for _, cells, _ in rows_in_view]
            self._learn_shape(rows_in_view, counts)
            verdicts = self._check_rows(rows_in_view, counts)[len(before) :]
            for (line, cells, _), is_intact in zip(block, verdicts, strict=False):
                yield line, cells, is_intact
            before = block

    def _learn_shape(self, rows: Sequence[RawRow], counts: Sequence[int]) -> None:
        """Infer what is normal for this file. What has been learned holds for all later rows."""
        if not self._full_width:
            self._full_width = self._infer_full_width(rows)
        if not self._drops_cells and not self._are_all_complete(counts):
            self._drops_cells = self._has_many_short_rows(rows, counts)

    def _are_all_complete(self, counts: Sequence[int]) -> bool:
        return self._full_width == self._named_width and counts.count(self._full_width) == len(counts)

    def _check_rows(self, rows: Sequence[RawRow], counts: Sequence[int]) -> list[bool]:
        """Return for each row whether it is intact. ``counts`` has the number of cells in each."""
        if self._are_all_complete(counts):
            intact = [True] * len(rows)
        else:
            intact = self._check_cell_counts(rows, counts)
            for index in self._find_split_rows(rows, intact):
                intact[index] = False
        if _is_truncated(rows, self._full_width):
            intact[-1] = False
        return intact

    def _infer_full_width(self, rows: Sequence[RawRow]) -> int:
        """Return the number of cells in a complete row. A stray separator adds one, so the lowest common count wins."""
        counts = Counter(
            len(cells) for _, cells, _ in rows if len(cells) >= self._named_width and not self.has_surplus(cells)
        )
        # If the header names every column and several rows have its width, that width is right.
        if counts[self._width] > 1 and self._width == self._named_width:
            return self._width
        # A count is common if at least a tenth of the rows have it.
        common = (count for count, frequency in counts.items() if frequency * 10 >= counts.total())
        # A single row that is wider than the header is no evidence.
        usual = [count for count in common if counts[count] > 1 or count <= self._width]
        return min(usual, default=self._width)

    def _check_cell_counts(self, rows: Sequence[RawRow], counts: Sequence[int]) -> list[bool]:
        """Return for each row whether its number of cells is normal for this file."""
        intact = []
        for index, (_, cells, _) in enumerate(rows):
            if len(cells) == self._full_width:
                intact.append(not self.has_surplus(cells))
            else:
                is_short = self._width_min <= len(cells) < self._full_width and not self.has_surplus(cells)
                intact.append(is_short and (self._drops_cells or _is_in_run(counts, index)))
        return intact

    def _has_many_short_rows(self, rows: Sequence[RawRow], counts: Sequence[int]) -> bool:
        """Return whether so many rows are short that the file's producer evidently drops empty cells."""
        # Two rows that look like the halves of a split row are no evidence. A split divides one cell in two, hence the - 1.
        halves: set[int] = set()
        if self._full_width in counts:
            for index, (first, second) in enumerate(pairwise(counts)):
                if second < self._width_min or first + second - 1 == self._full_width:
                    halves.update((index, index + 1))
        other_counts = (count for index, count in enumerate(counts) if index not in halves)
        short_rows = sum(self._width_min <= count < self._full_width for count in other_counts)
        keeps_some_empty_cells = any(len(cells) == self._full_width and not cells[-1].strip() for _, cells, _ in rows)
        if keeps_some_empty_cells:
            return short_rows >= max(_DOUBTED_SHORT_ROWS_MIN, len(rows) / _DOUBTED_ROWS_PER_SHORT_ROW_MAX)
        are_half_of_file = short_rows >= len(rows) / 2  # This matters only in a very short file.
        return are_half_of_file or short_rows >= max(_SHORT_ROWS_MIN, len(rows) / _ROWS_PER_SHORT_ROW_MAX)

    def _find_split_rows(self, rows: Sequence[RawRow], intact: Sequence[bool]) -> list[int]:
        """Return the indexes of rows that may look intact, but are the other half of an adjacent fragment."""
        halves = []
        for index, (line, cells, ending) in enumerate(rows):
            if intact[index] or len(cells) >= self._full_width or ending != "line_break":
                continue
            above = _get_cells_on_line(rows, index - 1, line - 1)
            continues_above = bool(above and above[-1].strip()) and len(above) + len(cells) - 1 <= self._full_width
            if continues_above:
                halves.append(index - 1)
            # A fragment of one cell may instead be the start of the next row, with a line break in its first cell.
            below = _get_cells_on_line(rows, index + 1, line + 1)
            # If both are possible, the next row is suspect only if its first cell differs in length from that of the row above.
            if len(cells) == 1 and below and (not continues_above or len(below[0]) != len(above[0])):
                halves.append(index + 1)
        return halves


def _get_cells_on_line(rows: Sequence[RawRow], index: int, expected_line: int) -> Cells:
    """Return the cells of ``rows[index]``, or an empty list if there is no such row or it starts on another line."""
    if not 0 <= index < len(rows):
        return []
    line, cells, _ = rows[index]
    return cells if line == expected_line else []


def _group_into_blocks(rows: Iterable[RawRow]) -> Iterator[list[RawRow]]:
    block, chars = [], 0
    for row in rows:
        block.append(row)
        _, cells, _ = row
        chars += len(cells) + len("".join(cells))
        if len(block) >= _BLOCK_ROWS or chars >= _BLOCK_CHARS:
            yield block
            block, chars = [], 0
    if block:
        yield block


def _is_in_run(counts: Sequence[int], index: int) -> bool:
    """Return whether the row is one of several consecutive rows with the same number of cells."""
    run = [counts[index]] * _RUN_ROWS
    return any(counts[start : start + _RUN_ROWS] == run for start in range(max(index + 1 - _RUN_ROWS, 0), index + 1))


def _is_truncated(rows: Sequence[RawRow], full_width: int) -> bool:
    """Return whether the file ends in the middle of the last of these rows.

    A missing final line break proves nothing, because many programs write none. The row must also differ from those above
    it: it has fewer cells, or its last value looks like the beginning of the values in that column.
    """
    _, cells, ending = rows[-1]
    if ending != "none":
        return ending == "open_quotation"
    if len(cells) < full_width and all(len(other_cells) != len(cells) for _, other_cells, _ in rows[:-1]):
        return True
    last_value = cells[-1].strip()
    column = [other_cells[len(cells) - 1].strip() for _, other_cells, _ in rows[:-1] if len(other_cells) >= len(cells)]
    if last_value in column:
        return False
    if not last_value:
        return len(column) >= _ROWS_FOR_NEVER_EMPTY
    earlier_values = list(filter(None, column))
    is_prefix = any(value.startswith(last_value) for value in earlier_values)
    return is_prefix or _is_shortened_code(last_value, earlier_values)


def _is_shortened_code(value: str, earlier_values: Sequence[str]) -> bool:
    """Return whether the earlier values are codes of one length, such as 06103 and 06511, and this one is shorter."""
    lengths = set(map(len, earlier_values))
    are_codes = len(lengths) == 1 and all(sum(map(str.isdigit, text)) >= _CODE_DIGITS for text in earlier_values)
    return are_codes and len(value) < min(lengths)
