"""The card registry, and virtual cards in virtual readers."""
