"""Models of vendors' HSMs."""
