"""Read single kinds of object, such as pods and nodes, and extract their facts."""
