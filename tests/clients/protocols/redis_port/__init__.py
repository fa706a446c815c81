"""Real clients of the Redis port."""
