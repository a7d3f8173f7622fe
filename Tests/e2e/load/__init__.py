"""Overload, competing partitions and client churn, over TLS with default settings."""
