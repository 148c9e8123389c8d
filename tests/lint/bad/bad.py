"""A bad sample for mypy and ruff: no types, and a name that does not exist."""


def bad(value):
    return missing(value)
