"""The seeded test and the benchmark of major upgrades in which replicas link their own table files."""
