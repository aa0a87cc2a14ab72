"""A browser refuses the dashboard's script or style if its hash is missing from the Content Security Policy."""

import base64
import hashlib
import re
import unittest

from lab import ROOT


class DashboardPolicyTests(unittest.TestCase):
    def test_policy_has_the_current_hashes(self):
        page = (ROOT / 'Sources/PatroniAPI/Dashboard/dashboard.html').read_text()
        for tag in ('script', 'style'):
            (body,) = re.findall(f'<{tag}[^>]*>(.*?)</{tag}>', page, re.DOTALL)
            digest = base64.b64encode(hashlib.sha256(body.encode()).digest()).decode()
            self.assertTrue(f"{tag}-src 'sha256-{digest}'" in page, 'run scripts/test-dashboard --seal')
