"""Build the configuration of personal tests, and supply other features with the results of resilience tests."""
