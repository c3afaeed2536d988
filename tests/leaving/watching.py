"""What an operator sees of a Klamm cluster: its metrics and its logs."""

import re

from runner.programs import eventually


def series(klamm, name):
    """Returns the labels and the value of each series that any broker has for a metric."""
    pages = "".join(broker.metrics() for broker in klamm.brokers)
    found = re.findall(rf"^{name}{{(.*)}} (\S+)$", pages, re.MULTILINE)
    return [(dict(re.findall(r'(\w+)="((?:\\.|[^"])*)"', labels)), float(value)) for labels, value in found]


def values(klamm, name, **labels):
    return [value for own, value in series(klamm, name) if labels.items() <= own.items()]


def wait_for_gauge(klamm, name, least, most=None, **labels):
    """Waits until exactly one broker reports the series, with a value in this range."""

    def is_reported():
        found = values(klamm, name, **labels)
        return len(found) == 1 and least <= found[0] <= (most or least)

    try:
        eventually(f"{name} of {labels} is {least}", is_reported)
    except AssertionError as error:
        error.add_note(str(series(klamm, name)))
        raise


def log_lines(klamm, *parts):
    """Returns the lines of all brokers that contain all these texts."""
    lines = [line for broker in klamm.brokers for line in broker.process.log.read_text().splitlines()]
    return [line for line in lines if all(part in line for part in parts)]
