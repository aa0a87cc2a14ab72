# Without access to Kubernetes, every rendering would generate a new certificate, so the chart rejects these values.
existingSecret: demo-passwords
