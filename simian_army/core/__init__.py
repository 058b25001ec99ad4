"""The types, protocols and helpers that all other packages share."""
