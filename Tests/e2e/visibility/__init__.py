"""Conditions, alerts, usage, the application list and the command line."""
