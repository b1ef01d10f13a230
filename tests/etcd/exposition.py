"""Reads Prometheus' text format."""

import re


def scrape(server):
    """Maps each sample's name to a list of (labels, value)."""
    status, text = server.http("/metrics")
    assert status == 200, text
    samples = {}
    for name, labels, value in re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.MULTILINE):
        samples.setdefault(name, []).append((dict(re.findall(r'(\w+)="(.*?)"', labels)), float(value)))
    return samples


def total(server, name, **wanted):
    """The sum of a metric's samples that have the wanted labels."""
    return sum(value for labels, value in scrape(server)[name] if wanted.items() <= labels.items())
