"""A property test of point-in-time recovery on real servers. See docs/dev/testing.md."""
