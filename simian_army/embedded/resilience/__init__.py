"""Run the demo's test pods without a container runtime."""
