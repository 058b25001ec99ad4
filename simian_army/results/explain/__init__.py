"""Store a fault's verdict as its outcome, name the cause of a failure, and explain both."""
