"""A section of the report, with the members of BenchReport.Section."""

from dataclasses import dataclass, field


@dataclass
class Table:
    columns: list[str]
    rows: list[list[str]] = field(default_factory=list)


@dataclass
class Ratio:
    name: str
    value: float
    goal: float | None = None
    # Lower is better, so the goal is an upper bound.
    isMost: bool = False


@dataclass
class Section:
    title: str
    method: str
    tables: list[Table] = field(default_factory=list)
    ratios: list[Ratio] = field(default_factory=list)


def figure(value: float) -> str:
    """Three significant digits, or a whole number."""
    return f"{value:.{0 if abs(value) >= 100 else 1 if abs(value) >= 10 else 2}f}"
