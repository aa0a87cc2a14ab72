"""The packaged manual keeps every link, and contains what the links lead to. TidyTests checks the headings that they name."""
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def local_targets(page):
    """The paths in the page's links and pictures."""
    targets = re.findall(r'(?:\]\(|src(?:set)?=")([^)"\s#]+)', page.read_text())
    return [target for target in targets if "://" not in target]


class PackagedManualTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.package = Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        subprocess.run([ROOT / "scripts/package-documents", cls.package], check=True)
        cls.pages = sorted(page.relative_to(cls.package) for page in cls.package.rglob("*.md"))

    def test_it_has_the_manual(self):
        manual = {page.relative_to(ROOT) for pattern in ("docs/*.md", "docs/runbooks/*.md") for page in ROOT.glob(pattern)}
        self.assertGreater(len(manual), 30)
        self.assertEqual(manual - set(self.pages), set())

    def test_no_link_is_removed(self):
        changed = [str(page) for page in self.pages if local_targets(self.package / page) != local_targets(ROOT / page)]
        self.assertEqual(changed, [])

    def test_every_link_leads_into_the_package(self):
        broken = []
        for page in self.pages:
            for target in local_targets(ROOT / page):
                path = (self.package / page.parent / target).resolve()
                if not (path.is_relative_to(self.package) and path.exists()):
                    broken.append(f"{page}: {target}")
        self.assertEqual(broken, [])
