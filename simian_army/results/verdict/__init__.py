"""Decide from a fault's evidence whether it passed, and whether it closes an earlier failure."""
