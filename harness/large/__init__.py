"""Compares patroni-swift with Patroni on a large database under write load."""
