"""Emit Kubernetes Events when a fault starts, ends or is stopped, so that `kubectl describe` shows the fault."""
