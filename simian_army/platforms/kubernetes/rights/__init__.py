"""Compute, generate and check RBAC permissions."""
