"""Upgrades from an earlier release."""
