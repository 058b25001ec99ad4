"""Read and write what a fleet and its users record in a cluster, such as marks, halts, Events and reports."""
