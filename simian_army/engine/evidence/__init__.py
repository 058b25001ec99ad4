"""The sources of evidence about what a fault did, and the step that combines them. ``tracker.py`` polls them."""
