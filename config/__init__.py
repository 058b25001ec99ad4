"""Read and validate simian.yaml, game day files and Kubernetes manifests."""
