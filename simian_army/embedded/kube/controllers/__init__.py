"""The embedded cluster's controllers, which replace pods and update the status of objects."""
