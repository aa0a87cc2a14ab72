"""Tests the Helm chart on an API server without nodes, for scripts/test-chart and scripts/test-chart-values."""
