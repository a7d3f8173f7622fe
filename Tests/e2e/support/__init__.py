"""The cluster, the PKCS#11 binding and the faults that all tests use. Nothing here imports pytest."""
