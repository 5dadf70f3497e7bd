"""An SVG bar chart of ratios on a logarithmic axis, with the unfavourable ones to the left.

test/bench/chart.py
"""
from __future__ import annotations

import math
from html import escape

WIDTH, MARGIN, LINE = 880, 16, 21
LEFT, RIGHT = 480, 820          # extent of the bars
BETTER, WORSE, INK = "#2166ac", "#c8551b", "#24292f"


def text(x: float, y: float, content: str, anchor: str = "start", colour: str = INK, weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}" font-weight="{weight}">{escape(content)}</text>'


def ratios(title: str, groups: dict[str, list[tuple[str, float]]]) -> str:
    """groups maps a heading to labels and factors.  A factor above 1 favours rusd."""
    logs = [math.log(factor) for bars in groups.values() for _, factor in bars]
    low, high = min(-1, *logs), max(1, *logs)
    unit = (RIGHT - LEFT) / (high - low)
    axis, y = LEFT - low * unit, 28 + LINE
    shapes = [text(MARGIN, 28, title, weight="bold"),
              text(axis - 8, y, "etcd is better", "end", WORSE, "bold"), text(axis + 8, y, "rusd is better", "start", BETTER, "bold")]
    for heading, bars in groups.items():
        y += LINE + 8
        shapes.append(text(MARGIN, y, heading, weight="bold"))
        for label, factor in bars:
            y += LINE
            end = axis + math.log(factor) * unit
            colour, anchor, gap = (BETTER, "start", 5) if factor >= 1 else (WORSE, "end", -5)
            shapes += [f'<path d="M{MARGIN} {y - 15}H{WIDTH - MARGIN}" stroke="#eaeef2"/>', text(MARGIN, y, label),
                       f'<path d="M{axis:.1f} {y - 4.5}H{end:.1f}" stroke="{colour}" stroke-width="13"/>',
                       text(end + gap, y, "%.1f×" % max(factor, 1 / factor), anchor)]
    height = y + LINE
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        'font-family="Helvetica, Arial, sans-serif" font-size="13" role="img">',
        f"<title>{escape(title)}</title>", '<rect width="100%" height="100%" fill="white"/>', *shapes,
        f'<path d="M{axis:.1f} 36V{y + 8}" stroke="{INK}"/>', "</svg>\n"])
