"""Find the workloads that call a Service, at any depth."""
