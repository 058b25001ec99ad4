"""The evidence that a fault gathers, and the criteria by which it is judged. The ledger stores these types."""
