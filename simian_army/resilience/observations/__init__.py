"""What happened: a replica's timeline, and what each kind of experiment reads from it. Nothing here judges."""
