"""Protocols for accessing a platform, each limited to what a fault, a guard or the agent needs."""
