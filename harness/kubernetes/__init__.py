"""Kubernetes on this machine: `cluster` has nodes that run pods, and `lab.py` is an API server without nodes."""
