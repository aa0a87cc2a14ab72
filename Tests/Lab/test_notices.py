"""scripts/notices reproduces every licence of the checkouts, and fails if one is missing. The image keeps Debian's licences."""
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

PROJECT = Path(__file__).parents[2]
APACHE = "Apache License\n3. Grant of Patent License.\n"
BORINGSSL = ".build/checkouts/swift-nio-ssl/Sources/CNIOBoringSSL"
CPP_MAGIC = ".build/checkouts/swift-nio/Sources/CNIOAtomics/src/cpp_magic.h"
STATUS = "Package: {}\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n\n"


class NoticesTests(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        for name in ("LICENSE", "scripts/notices", "scripts/sbom", "scripts/build-id", "scripts/linked_libraries.py"):
            self.write(name, (PROJECT / name).read_text()).chmod(0o755)
        shutil.copytree(PROJECT / "scripts/licences", self.root / "scripts/licences")
        dependencies = [
            {"packageRef": {"identity": name, "location": f"https://example.org/{name}.git"}, "subpath": name,
             "state": {"checkoutState": {"version": "1.2.3", "revision": "abc"}}} for name in ("parser", "swift-nio", "swift-nio-ssl")]
        self.write(".build/workspace-state.json", json.dumps({"object": {"dependencies": dependencies}}))
        self.write(".build/checkouts/parser/LICENSE.txt", APACHE)
        self.write(".build/checkouts/parser/NOTICE.txt", "Copyright The Parser Project")
        self.write(".build/checkouts/parser/Sources/CLexer/LICENSE", "Lexer authors. Permission is hereby granted,\nfree of charge")
        self.write(".build/checkouts/swift-nio/LICENSE.txt", APACHE)
        self.write(CPP_MAGIC, "// uSHET/blob/c09e0acafd86720efe42dc15c63e0cc228244c32/lib/cpp_magic.h\n")
        self.write(".build/checkouts/swift-nio-ssl/LICENSE.txt", APACHE)
        self.write(f"{BORINGSSL}/hash.txt", "at revision def\n")
        self.write(f"{BORINGSSL}/ssl/a.cc", "// Copyright 2020 The Cipher Authors\n// Licensed under the Apache License\n")
        # Like the result of `make release`, this executable requires the shared libyaml.
        subprocess.run(["cc", "-x", "c", "-", "-o", self.root / "patroni", "-Wl,--no-as-needed", "-lyaml"],
                       input=b"int main(void) { return 0; }", check=True)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def run_script(self, name, *arguments, **options):
        return subprocess.run([self.root / "scripts" / name, *arguments], cwd=self.root, capture_output=True, text=True,
                              check=False, **options)

    def sbom(self, *arguments, **options):
        subprocess.run("git init -q && git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m a",
                       shell=True, cwd=self.root, check=True)
        return json.loads(self.run_script("sbom", *arguments, **options).stdout)

    def assert_refused(self, reason, executable="patroni"):
        result = self.run_script("notices", executable, "copyright")
        self.assertEqual(result.returncode, 1)
        self.assertRegex(result.stderr, f"^notices: .*{reason}")
        self.assertFalse((self.root / "copyright").exists())

    def test_notices_contain_every_text(self):
        self.assertEqual(self.run_script("notices", "patroni", "copyright").stderr, "")
        text = (self.root / "copyright").read_text()
        self.assertTrue(text.startswith((PROJECT / "LICENSE").read_text()))
        for expected in (APACHE, "parser 1.2.3\nLicence: Apache-2.0 AND MIT\n", "The Parser Project", "Lexer authors",
                         "Copyright 2020 The Cipher Authors", "--- swift-runtime: "):
            self.assertIn(expected, text)
        self.assertNotIn("libyaml", text)

    def test_notices_contain_the_licences_that_upstream_does_not_ship(self):
        self.assertEqual(self.run_script("notices", "patroni", "copyright").stderr, "")
        text = (self.root / "copyright").read_text()
        self.assertIn("Copyright (c) 2014 Thomas Nixon, Jonathan Heathcote\n\nPermission is hereby granted", text)
        self.assertIn("Copyright (c) 2004 Apple Computer, Inc.\n\nRedistribution and use", text)

    def test_notices_contain_the_credits_of_swift_foundation(self):
        self.assertEqual(self.run_script("notices", "patroni", "copyright").stderr, "")
        sections = (self.root / "copyright").read_text().split("\n--- ")
        for name, holder, terms in (
                ("swift-extras-base64", "Fabian Fett", "Grant of Patent License"),
                ("fastbase64", "2015-2016 Wojciech Muła, Alfred Klomp, Daniel Lemire", "Redistributions in binary form"),
                ("stringencoders", "2016 Nick Galbreath", "Permission is hereby granted")):
            with self.subTest(name):
                text = "".join(section for section in sections if section.startswith(f"{name}: "))
                self.assertIn(holder, text)
                self.assertIn(terms, text)

    def test_another_revision_of_cpp_magic_is_refused(self):
        self.write(CPP_MAGIC, "// uSHET/blob/123/lib/cpp_magic.h\n")
        self.assert_refused("cpp_magic.h")

    def test_package_without_its_own_licence_is_refused(self):
        (self.root / ".build/checkouts/parser/LICENSE.txt").unlink()
        self.assert_refused("could not find a licence file")

    def test_unknown_licence_is_refused(self):
        self.write(".build/checkouts/parser/Sources/CLexer/COPYING", "All rights reserved.")
        self.assert_refused("could not identify the licence")

    def test_boringssl_file_under_another_licence_is_refused(self):
        self.write(f"{BORINGSSL}/ssl/b.cc", "/* Copyright 1998 Somebody Else */")
        self.assert_refused("b.cc")

    def test_icu_is_refused(self):
        with (self.root / "patroni").open("ab") as executable:
            executable.write(b"icudt74l")
        self.assert_refused("contains ICU")

    def test_portable_executable_requires_the_licences_of_its_archives(self):
        self.assert_refused("GCC runtime|/usr/share/doc", executable=shutil.which("true"))

    def test_rpm_and_image_declare_the_licences_in_the_sbom(self):
        licences = {licence for package in self.sbom()["packages"] for licence in package["licenseDeclared"].split(" AND ")}
        for name, pattern in (("deploy/rpm/patroni-swift.spec", r"(?m)^License: (.*)"),
                              ("deploy/image/Containerfile", r'image\.licenses="(.*)"')):
            with self.subTest(name):
                declared, = re.findall(pattern, (PROJECT / name).read_text())
                self.assertEqual(licences - set(declared.split(" AND ")), set())

    def test_sbom_has_licences(self):
        listing = STATUS.format("libc++1") + STATUS.format("bare") + "==> /usr/share/doc/libc++1/copyright <==\nIts terms\n"
        sbom = self.sbom("--image", input=listing)
        self.assertEqual({package["name"]: package["licenseDeclared"] for package in sbom["packages"]}, {
            "patroni": "MIT", "parser": "Apache-2.0 AND MIT", "swift-nio-ssl": "Apache-2.0", "BoringSSL": "Apache-2.0",
            "swift-nio": "Apache-2.0", "uSHET": "MIT", "swift-foundation-uuid": "BSD-3-Clause",
            "swift-extras-base64": "Apache-2.0", "fastbase64": "BSD-2-Clause", "stringencoders": "MIT",
            "swift-runtime": "Apache-2.0 WITH Swift-exception", "libc++1": "LicenseRef-debian-libc--1", "bare": "NOASSERTION"})
        self.assertEqual([(text["licenseId"], text["extractedText"]) for text in sbom["hasExtractedLicensingInfos"]],
                         [("LicenseRef-debian-libc--1", "Its terms\n")])

    @unittest.skipUnless(shutil.which("dpkg"), "requires dpkg")
    def test_image_keeps_only_the_copyright_files_of_the_documentation(self):
        self.write("package/DEBIAN/control", "Package: a\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n").parent.chmod(0o755)
        for name in ("copyright", "README"):
            self.write(f"package/usr/share/doc/a/{name}", name)
        self.write("image/var/lib/dpkg/status", "")
        lines = re.findall(r"(?m)^(.*) >>? /etc/dpkg/dpkg.cfg.d/docs$", (PROJECT / "deploy/image/install-runtime").read_text())
        rules = subprocess.check_output(["sh", "-c", "\n".join(lines)], text=True).splitlines()
        for command in (["dpkg-deb", "--build", "package", "a.deb"],
                        ["dpkg", f"--root={self.root}/image", "--log=log", "--force-not-root",
                         *("--" + rule.replace(" ", "=") for rule in rules), "--unpack", "a.deb"]):
            subprocess.run(command, cwd=self.root, check=True, stdout=subprocess.DEVNULL,
                           env=dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin"))
        self.assertEqual(os.listdir(self.root / "image/usr/share/doc/a"), ["copyright"])
