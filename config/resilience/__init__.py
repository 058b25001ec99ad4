"""The sections of simian.yaml that configure resilience tests."""
