"""The released binary is stripped and lacks its build directory, and its separate symbols resolve a crash."""
import shlex
import shutil
import subprocess
import tempfile
import unittest
from itertools import pairwise
from pathlib import Path

PROJECT = Path(__file__).parents[2]
# The kernel's log is not always readable, so the program prints the line that the kernel would log for a crash in main().
PROGRAM = r"""#include <stdio.h>
__attribute__((noinline)) static unsigned long caller(void) { return (unsigned long)__builtin_return_address(0) - 1; }
int main(void) {
    unsigned long ip = caller(), start, end;
    FILE *maps = fopen("/proc/self/maps", "r");
    while (fscanf(maps, "%lx-%lx%*[^\n]", &start, &end) == 2 && end <= ip) {}
    printf("traps: patroni[7] trap invalid opcode ip:%lx sp:1 error:0 in patroni[%lx+%lx] %s", ip, start, end - start, __FILE__);
}
"""


class SymbolsTests(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name in ("Makefile", "Tests/tiers.mk", "scripts/split-symbols", "scripts/check-executable", "scripts/symbolize"):
            (self.root / name).parent.mkdir(exist_ok=True)
            shutil.copy(PROJECT / name, self.root / name)
        (self.root / "main.c").write_text(PROGRAM)
        words = shlex.split(self.output("make", "--no-print-directory", "--eval", "flags: ; $(info $(STATIC))@:", "flags"))
        self.release_flags = [word for option, word in pairwise(words) if option == "-Xcc"]
        self.build("dist", *self.release_flags)

    def output(self, *command: str) -> str:
        return subprocess.check_output(command, cwd=self.root, text=True)

    def build(self, directory: str, *flags: str) -> None:
        self.output("cc", "-g", "-Wl,--build-id", *flags, str(self.root / "main.c"), "-o", "unstripped")
        self.output("scripts/split-symbols", "unstripped", directory)

    def assert_refused(self, reason: str, *command: str) -> None:
        result = subprocess.run(command or ["scripts/check-executable", "dist/patroni"], cwd=self.root, capture_output=True,
                                text=True, check=False)
        self.assertEqual(result.returncode, 1)
        self.assertIn(reason, result.stderr)

    def test_binary_with_the_release_flags_is_accepted(self) -> None:
        self.output("scripts/check-executable", "dist/patroni")
        self.assertTrue((self.root / "dist/patronictl").samefile(self.root / "dist/patroni"))

    def test_build_directory_is_refused(self) -> None:
        self.build("dist")
        self.assert_refused(f'contains its build directory, as in "{self.root}/main.c"')

    def test_unstripped_binary_is_refused(self) -> None:
        shutil.copy(self.root / "unstripped", self.root / "dist/patroni")
        self.assert_refused("is not stripped")

    def test_missing_symbols_are_refused(self) -> None:
        (self.root / "dist/patroni.debug").unlink()
        self.assert_refused("does not exist")

    def test_symbols_of_another_build_are_refused(self) -> None:
        self.build("other", "-O1", *self.release_flags)
        shutil.copy(self.root / "other/patroni.debug", self.root / "dist")
        self.assert_refused("does not have the build ID")

    def test_kernel_message_is_resolved(self) -> None:
        line = self.output("dist/patroni")
        for message in (line, line.replace("in patroni[", "in patroni[1234,"), line.replace("ip:", "ip ")):
            self.assertRegex(self.output("scripts/symbolize", "dist/patroni.debug", message), r"^main at .*main\.c:4")
        self.assert_refused("only a core dump", "scripts/symbolize", "dist/patroni.debug", line.replace("in patroni", "in libc.so.6"))
