"""Protection of keys and nodes against misuse by their clients."""
