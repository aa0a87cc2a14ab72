# Without access to Kubernetes, every rendering would generate new passwords, so the chart rejects these values.
tls: {from: none}
