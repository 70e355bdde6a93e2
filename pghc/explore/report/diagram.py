"""A story's steps as a space-time figure. It is plain SVG in the colour of the text, so it suits any theme."""

from collections.abc import Sequence
from html import escape

from pghc.explore.model.schedule import REGIONS, Schedule, Step

RED = "#D55E00"
LEFT, TOP, COLUMN, ROW, RADIUS = 90, 40, 110, 70, 10
LONGEST_LABEL = 18


def space_time(schedule: Schedule, steps: Sequence[Step], labels: Sequence[str], wrong: Sequence[Step]) -> str:
    """An SVG figure with one line per region, on which time runs to the right. The ``wrong`` steps are red."""
    width, height = LEFT + COLUMN * len(steps) + COLUMN // 2, 2 * TOP + ROW * (len(REGIONS) - 1)
    at = {step: (LEFT + COLUMN // 2 + COLUMN * index, TOP + ROW * step.region) for index, step in enumerate(steps)}
    lines, dots = [], []
    for index, region in enumerate(REGIONS):
        y = TOP + ROW * index
        lines.append(f'<path d="M{LEFT} {y}H{width}" stroke="currentColor" opacity="0.35"/>')
        lines.append(f'<text x="{LEFT - 10}" y="{y + 4}" text-anchor="end">{region}</text>')
    for number, (step, (x, y)) in enumerate(at.items(), 1):
        colour = RED if step in wrong else "currentColor"
        label = labels[step.transaction]
        label = label if len(label) <= LONGEST_LABEL else f"{label[: LONGEST_LABEL - 6]}...{label[-3:]}"
        runs = schedule.runs(step)
        if not runs:
            lines.append(_arrow(at[Step(schedule.homes[step.transaction], step.transaction)], (x, y), colour))
        fill = 'fill-opacity="0.25"' if runs else 'fill-opacity="0"'
        dots.append(f'<circle cx="{x}" cy="{y}" r="{RADIUS}" stroke="{colour}" fill="{colour}" {fill}/>')
        dots.append(f'<text x="{x}" y="{y + 4}" fill="{colour}" font-size="11">{number}</text>')
        beside = y + 26 if step.region == len(REGIONS) - 1 else y - 16
        weight = "bold" if runs else "normal"
        dots.append(f'<text x="{x}" y="{beside}" fill="{colour}" font-weight="{weight}">{escape(label)}</text>')
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" role="img" '
        'aria-label="The steps of the story on one time line per region" style="max-width: 100%" fill="currentColor" '
        f'font-family="sans-serif" font-size="12" text-anchor="middle">{"".join(lines + dots)}</svg>'
    )


def _arrow(source: tuple[int, int], target: tuple[int, int], colour: str) -> str:
    start, end = complex(*source), complex(*target)
    meets_a_step = abs(target[1] - source[1]) == 2 * ROW and (target[0] - source[0]) % (2 * COLUMN) == 0
    bend = (start + end) / 2 + (COLUMN if meets_a_step else 0)  # then it crosses the middle line between two steps
    leaving, arriving = (way / abs(way) for way in (bend - start, end - bend))
    tip = end - RADIUS * arriving
    points = (start + RADIUS * leaving, bend, tip, tip - (8 + 4j) * arriving, tip, tip - (8 - 4j) * arriving)
    path = "M{}Q{} {}M{}L{}L{}".format(*(f"{point.real:.1f} {point.imag:.1f}" for point in points))
    return f'<path d="{path}" stroke="{colour}" fill="none"/>'
