"""How applications reach token hosts."""
