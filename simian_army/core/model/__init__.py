"""The data model that all packages share: targets, faults, decisions, reasons, parameters and marks."""
