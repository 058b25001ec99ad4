"""Run resilience tests while their test pod exists, and look up the weaknesses that they have found."""
