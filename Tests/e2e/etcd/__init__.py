"""The control plane on real etcd."""
