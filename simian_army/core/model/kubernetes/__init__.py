"""The Kubernetes concepts that need no client: label selectors, quantities, pod states and facts about workloads."""
