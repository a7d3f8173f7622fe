"""The management API as its OpenAPI document describes it."""
