"""Probes: health checks that run before and during a fault. They check metrics, alerts, web pages and nodes."""
