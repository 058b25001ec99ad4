"""Accumulate regressions across releases, so that many small ones fail a comparison, just as a large one would."""
