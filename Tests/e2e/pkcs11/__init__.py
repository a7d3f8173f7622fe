"""The provider's conformance, with SoftHSM as the reference."""
