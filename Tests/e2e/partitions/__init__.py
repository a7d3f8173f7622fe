"""Partitions, application users and key templates."""
