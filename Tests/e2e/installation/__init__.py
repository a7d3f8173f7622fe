"""Packages, bundles and the expiry of credentials."""
