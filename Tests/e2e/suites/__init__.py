"""The suites that are written in Swift or shell."""
