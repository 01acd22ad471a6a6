"""Draw the figures of ``bench.growth`` as an SVG picture: one chart for each figure, one line for each store."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping

Results = Mapping[int, Mapping[str, float]]
"""The figures by name, for each number of fills."""

_WIDTH, _HEIGHT = 420, 200
_LEFT, _RIGHT, _TOP, _BOTTOM = 64, 390, 40, 160
_STYLE = """
    svg { font: 13px system-ui, sans-serif; color: #1b222b; background: #fff } text, circle { fill: currentColor }
    path { fill: none; stroke: currentColor; stroke-width: 2 } .grid { stroke-width: 1; opacity: .2 }
    .SQLite { color: #7a4a00; stroke-dasharray: 5 3 } .PostgreSQL { color: #0a5aa8 }
    @media (prefers-color-scheme: dark) {
      svg { color: #e7ebf0; background: #11161c } .SQLite { color: #f0b457 } .PostgreSQL { color: #82bbff } }"""


def draw(stores: Mapping[str, Results]) -> str:
    """Return the picture."""
    names = list(dict.fromkeys(name for results in stores.values() for found in results.values() for name in found))
    height = 40 + _HEIGHT * math.ceil(len(names) / 2)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {2 * _WIDTH} {height}" role="img"><style>{_STYLE}</style>',
        '<title>Speed by the size of the store</title><text x="16" y="24">Horizontal axis: millions of stored fills</text>',
    ]
    for place, store in enumerate(stores):
        x = _WIDTH + 16 + 130 * place
        parts.append(f'<g class="{store}"><path d="M{x} 20h30"/><text x="{x + 38}" y="24">{store}</text></g>')
    for place, name in enumerate(names):
        parts += (
            f'<g transform="translate({place % 2 * _WIDTH} {40 + place // 2 * _HEIGHT})">',
            *_chart(name, stores),
            "</g>",
        )
    return "\n".join([*parts, "</svg>\n"])


def _chart(name: str, stores: Mapping[str, Results]) -> Iterator[str]:
    sizes = sorted({fills for results in stores.values() for fills in results})
    span = math.log(sizes[-1] / sizes[0]) or 1
    across = {fills: round(_LEFT + (_RIGHT - _LEFT) * math.log(fills / sizes[0]) / span) for fills in sizes}
    highest = max(found[name] for results in stores.values() for found in results.values())
    step = 10 ** math.floor(math.log10(highest))
    top = math.ceil(highest / step) * step

    def down(value: float) -> float:
        return round(_BOTTOM - (_BOTTOM - _TOP) * value / float(top))

    yield f'<text x="16" y="20" font-weight="600">{name}</text>'
    for value in (0, top / 2, top):
        yield f'<path class="grid" d="M{_LEFT} {down(value)}H{_RIGHT}"/>'
        yield f'<text x="{_LEFT - 8}" y="{down(value) + 4}" text-anchor="end">{value:,g}</text>'
    for fills, x in across.items():
        yield f'<text x="{x}" y="{_BOTTOM + 18}" text-anchor="middle">{fills / 1e6:g}</text>'
    for store, results in stores.items():
        points = [(across[fills], down(found[name])) for fills, found in results.items()]
        line = " ".join(f"{x} {y}" for x, y in points)
        dots = "".join(f'<circle cx="{x}" cy="{y}" r="3"/>' for x, y in points)
        yield f'<g class="{store}"><path d="M{line}"/>{dots}</g>'
