"""Read the time series for metric comparisons from Prometheus, CloudWatch and files."""
