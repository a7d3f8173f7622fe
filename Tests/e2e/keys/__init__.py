"""The safety of keys."""
