"""Draws the benchmarks page's charts as SVG, in the colours of the manual's diagrams."""

import io

import matplotlib
from matplotlib.figure import Figure
from tables import CONTENDERS, FAULTS, OPERATIONS, number

OURS, PEER = "#0969da", "#8c959f"
# Text stays text, and the same results give the same file.
matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "quorate", "font.size": 11})


def panels(title, labels, names):
    """A figure with a panel of horizontal bars for each name. The panels share their row labels."""
    figure = Figure(figsize=(8, 1.2 + 0.36 * len(labels)), layout="constrained")
    figure.suptitle(title, fontweight="bold")
    axes = figure.subplots(1, len(names), sharey=True)
    for panel, name in zip(axes, names, strict=True):
        panel.set_title(name, fontsize=11, loc="left")
        panel.set_xticks([])
        panel.tick_params(left=False)
        panel.spines[["top", "right", "bottom"]].set_visible(False)
    axes[0].set_yticks(range(len(labels)), [label.replace("`", "") for label in labels])
    axes[0].invert_yaxis()
    return figure, axes


def svg(figure):
    text = io.StringIO()
    figure.savefig(text, format="svg", metadata=dict.fromkeys(["Creator", "Date", "Format", "Type"]))
    return "".join(line.rstrip() + "\n" for line in text.getvalue().splitlines())


def faults(results):
    figure, axes = panels("Lost calls of 1,500, with three instances", CONTENDERS.values(), FAULTS.values())
    colours = [OURS if label.startswith("Quorate") else PEER for label in CONTENDERS.values()]
    for panel, fault in zip(axes, FAULTS, strict=True):
        bars = panel.barh(range(len(CONTENDERS)), [results.lost[fault, name] for name in CONTENDERS], color=colours)
        panel.bar_label(bars, padding=3)
        panel.set_xlim(0, 1.25 * max(1, *results.lost.values()))
    return svg(figure)


def load(results):
    measures = {"operations/s": "operations per second", "CPU, µs": "server CPU per operation, µs"}
    figure, axes = panels("The server beside etcd", OPERATIONS.values(), measures.values())
    figure.set_figheight(3.8)
    for panel, measure in zip(axes, measures, strict=True):
        for side, (server, colour) in enumerate([("Quorate", OURS), ("etcd", PEER)]):
            values = [results.pairs[f"{name}: {measure}"][side] for name in OPERATIONS]
            positions = [row - 0.2 + 0.4 * side for row in range(len(values))]
            bars = panel.barh(positions, values, height=0.38, color=colour, label=server)
            panel.bar_label(bars, map(number, values), padding=3, fontsize=10)
        panel.margins(x=0.2)
    figure.legend(*axes[0].get_legend_handles_labels(), loc="outside lower center", ncols=2, frameon=False)
    return svg(figure)


CHARTS = {"faults": faults, "load": load}
