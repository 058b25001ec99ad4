"""The types and words that all results share, and the record of a run that they are derived from."""
