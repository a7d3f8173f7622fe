"""The parts of the benchmark report that run on the clusters of Tests/e2e. `hsmcluster-bench run` starts them."""
