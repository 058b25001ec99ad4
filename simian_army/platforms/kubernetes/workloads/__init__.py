"""Find workloads, and assess their health, their limits and where their pods can run."""
