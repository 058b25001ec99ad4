"""Compare `simian test --job` with what happens to real queue workers in real failures. This needs no node."""
