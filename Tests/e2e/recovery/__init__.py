"""Backups, restores, HSM replacement and key states."""
