"""Talk to an API server: log in, send requests, and list and watch objects."""
