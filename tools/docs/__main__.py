"""Regenerate the tables in docs/ that are derived from the code. Run by `make docs`."""

from tools.docs import (
    configuration,
    counters,
    faults,
    guards,
    install,
    limits,
    observing,
    results,
    tables,
    versions,
    weaknesses,
)


def main() -> None:
    """Regenerate each page's tables, leaving the surrounding text unchanged."""
    pages = {
        configuration.PAGE: configuration.part,
        configuration.RULES_PAGE: configuration.part,
        counters.PAGE: counters.part,
        faults.PAGE: faults.part,
        guards.PAGE: guards.part,
        install.PAGE: install.part,
        install.MANUAL_PAGE: install.manual_part,
        limits.PAGE: limits.part,
        observing.PAGE: observing.part,
        results.PAGE: results.part,
        weaknesses.PAGE: weaknesses.part,
    }
    for page, part in pages.items():
        page.write_text(tables.renewed(page.read_text(), part))
    for file in versions.FILES:
        file.write_text(versions.renewed(file.read_text()))


if __name__ == "__main__":
    main()
