"""Faults that disrupt connections routed through toxiproxy."""
