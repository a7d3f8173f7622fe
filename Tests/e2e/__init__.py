"""End-to-end tests of the programs, run by pytest. conftest.py describes the markers and fixtures."""
