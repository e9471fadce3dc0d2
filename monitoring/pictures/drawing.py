"""Draws the results of a dashboard's queries in its layout."""

import math
from io import BytesIO
from pathlib import Path
from typing import Any

from matplotlib import rcParams
from matplotlib.figure import Figure, SubFigure
from PIL import Image

from dashboards.panels import GRID_COLUMNS, Unit
from tests.grafana import Dashboard
from tests.prometheus import STEP_SECONDS, Prometheus, Series

Panel = dict[str, Any]

BYTES = [(2**30, " GiB"), (2**20, " MiB"), (2**10, " KiB"), (1, " B")]
SCALES: dict[str, list[tuple[float, str]]] = {
    Unit.BYTES: [*BYTES],
    Unit.BYTES_PER_SECOND: [(size, f"{name}/s") for size, name in BYTES],
    Unit.COUNT: [(1000, " K"), (1, "")],
    Unit.PER_SECOND: [(1, "/s")],
    Unit.RATIO: [(0.01, " %")],
    Unit.SECONDS: [(86400, " days"), (3600, " h"), (60, " min"), (1, " s"), (0.001, " ms")],
}
TABLE_ROWS = 8
CHARACTERS_PER_COLUMN = 7
LEGEND_ENTRIES = 6


def with_unit(value: float, unit: str) -> str:
    size, name = next((scale for scale in SCALES[unit] if abs(value) >= scale[0]), SCALES[unit][-1])
    return f"{float(f'{value / size:.3g}'):g}{name}"


def draw_number(box: SubFigure, panel: Panel, value: float) -> None:
    defaults = panel["fieldConfig"]["defaults"]
    color = [step["color"] for step in defaults["thresholds"]["steps"] if value >= (step["value"] or 0)][-1]
    box.text(0.5, 0.2, with_unit(value, defaults["unit"]), ha="center", size=17, color=color.replace("text", "black"))


def draw_table(box: SubFigure, panel: Panel, rows: list[Series]) -> None:
    [override] = panel["fieldConfig"]["overrides"]
    labels = sorted({label for row in rows for label in row.labels})
    columns = [[label, *(row.labels.get(label, "")[:32] for row in rows)] for label in labels]
    values = [with_unit(row.value, override["properties"][0]["value"]) for row in rows]
    columns.append([override["matcher"]["options"], *values])
    widths = [max(map(len, column)) + 3 for column in columns]
    size = 8 * min(1, CHARACTERS_PER_COLUMN * panel["gridPos"]["w"] / sum(widths))
    for index, column in enumerate(columns):
        left = 0.02 + 0.96 * sum(widths[:index]) / sum(widths)
        for line, cell in enumerate(column):
            box.text(left, 0.78 - 0.09 * line, cell, size=size, color="black" if line else "tab:blue")


def draw_graph(box: SubFigure, panel: Panel, lines: list[tuple[str, Series]], times: range) -> None:
    axes = box.add_axes((0.17, 0.3, 0.8, 0.54))
    for legend, series in lines:
        name = legend.replace("{{", "{").replace("}}", "}").format_map(series.labels)
        axes.plot(times, [series.points.get(at, math.nan) for at in times], label=name[:32], linewidth=1.44)
    axes.set(xlim=(times.start, times.stop), xticks=[], ylim=(0, axes.get_ylim()[1] * 1.05))
    axes.locator_params(axis="y", nbins=3)
    axes.yaxis.set_major_formatter(lambda value, _: with_unit(value, panel["fieldConfig"]["defaults"]["unit"]))
    axes.spines[["top", "right"]].set_visible(False)
    box.legend(handles=axes.lines[:LEGEND_ENTRIES], loc="lower left", ncols=2, frameon=False, handlelength=1)


def draw_panel(box: SubFigure, panel: Panel, board: Dashboard, prometheus: Prometheus) -> None:
    box.text(0.02, 1 - 0.3 / panel["gridPos"]["h"], panel["title"], va="top", weight="bold")
    query = prometheus.history if panel["type"] == "timeseries" else prometheus.now
    targets = [(target.get("legendFormat"), board.expand(target["expr"])) for target in panel["targets"]]
    found = [(legend, series) for legend, expression in targets for series in query(expression)]
    if not found:
        box.text(0.5, 0.4, panel["fieldConfig"]["defaults"].get("noValue", "No data"), ha="center")
    elif panel["type"] == "stat":
        draw_number(box, panel, found[0][1].value)
    elif panel["type"] == "table":
        draw_table(box, panel, [series for _, series in found[:TABLE_ROWS]])
    else:
        assert prometheus.viewed_at
        draw_graph(box, panel, found, range(prometheus.started, int(prometheus.viewed_at), STEP_SECONDS))


def draw(board: Dashboard, prometheus: Prometheus, file: Path) -> None:
    rcParams.update({"font.size": 8, "legend.fontsize": 7, "lines.antialiased": False})
    height = max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in board.panels)
    figure = Figure(figsize=(13, height * 0.24), dpi=100)
    grid = figure.add_gridspec(height, GRID_COLUMNS)
    for panel in board.panels:
        x, y, width, rows = (panel["gridPos"][key] for key in "xywh")
        box = figure.add_subfigure(grid[y : y + rows, x : x + width], edgecolor="lightgray", linewidth=1)
        if panel["type"] == "row":
            box.set_facecolor("lightgray")
            box.text(0.006, 0.25, panel["title"], size=10, weight="bold")
        else:
            draw_panel(box, panel, board, prometheus)
    full_color = BytesIO()
    figure.savefig(full_color)
    Image.open(full_color).convert("RGB").quantize(24, Image.Quantize.MAXCOVERAGE).save(file, optimize=True)
