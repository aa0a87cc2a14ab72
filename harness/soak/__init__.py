"""The soak test: real clusters under random, overlapping operator actions, faults and slowness. See docs/dev/soak.md."""
