"""Applications under faults of nodes, HSMs and links."""
