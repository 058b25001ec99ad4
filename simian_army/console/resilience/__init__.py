"""The resilience tests on a workload's page: their latest results, and the button that runs them."""
