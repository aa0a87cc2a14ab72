"""The third-party code that is linked statically into the executable, with its licences. `notices` and `sbom` import this module."""
import json
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
CROSS = ROOT / '.build-arm64' if os.environ.get('CROSS_ARM64') else None
LICENCE_FILE = re.compile(r'(LICEN[CS]E|COPYING|NOTICE)([-.].*)?')
# Each licence is recognized by a phrase of its text. The first match applies.
PHRASES = {
    'Apache-2.0 WITH Swift-exception': 'Runtime Library Exception to the Apache 2.0 License',
    'Apache-2.0': 'Grant of Patent License',
    'MIT': 'Permission is hereby granted, free of charge',
}
# The Debian packages whose archives scripts/link-portable links, with the licence of the library itself.
DEBIAN_ARCHIVES = {'libyaml-dev': 'MIT', 'libsqlite3-dev': 'blessing', 'zlib1g-dev': 'Zlib'}
# The standard licence texts, for code whose licence neither the toolchain nor the checkouts contain.
STANDARD_LICENCES = ROOT / 'scripts/licences'
USHET_REVISION = 'c09e0acafd86720efe42dc15c63e0cc228244c32'
# The projects from which FoundationEssentials derives code, with their licences and copyright holders.
FOUNDATION_CREDITS = {
    'swift-foundation-uuid': ('BSD-3-Clause', '2004 Apple Computer, Inc.'),
    'swift-extras-base64': ('Apache-2.0', 'Fabian Fett'),
    'fastbase64': ('BSD-2-Clause', '2015-2016 Wojciech Muła, Alfred Klomp, Daniel Lemire'),
    'stringencoders': ('MIT', '2016 Nick Galbreath'),
}


class LicenceError(Exception):
    """The licence of a linked library could not be determined, so the executable must not be packaged."""


@dataclass(frozen=True)
class Library:
    kind: str
    name: str
    version: str
    licence: str
    """An SPDX expression."""
    texts: dict[str, str]
    """The licences and notices that must accompany the executable, by title."""
    source: str | None = None
    """The download location, in SPDX syntax."""
    purl: str | None = None


def read(path: Path) -> str:
    try:
        text = path.read_text(encoding='utf-8')
    except OSError as error:
        raise LicenceError(f'could not read "{path}": {error.strerror}') from error
    if not text.strip():
        raise LicenceError(f'"{path}" is empty')
    return text


def identify(path: Path) -> str:
    text = ' '.join(read(path).split())
    for licence, phrase in PHRASES.items():
        if phrase in text:
            return licence
    raise LicenceError(f'could not identify the licence in "{path}"\nHINT: Review it, and add it to scripts/linked_libraries.py.')


def build_directory() -> Path:
    """The release build's directory, or otherwise the debug build's."""
    for directory in [CROSS / 'build'] if CROSS else [ROOT / '.build-release', ROOT / '.build']:
        if (directory / 'workspace-state.json').exists():
            return directory
    raise LicenceError('could not find the checkouts of the dependencies\nHINT: Run "make release" first.')


def swift_packages(build: Path) -> Iterator[Library]:
    """Every resolved package, with the licence files of the code that it bundles."""
    for entry in json.loads(read(build / 'workspace-state.json'))['object']['dependencies']:
        name, state = entry['packageRef']['identity'], entry['state']['checkoutState']
        checkout = build / 'checkouts' / entry['subpath']
        files = [path for path in [*sorted(checkout.glob('*')), *sorted(checkout.glob('Sources/**/*'))]
                 if LICENCE_FILE.fullmatch(path.name) and path.is_file()]
        licences = [path for path in files if not path.name.startswith('NOTICE')]
        if not any(path.parent == checkout for path in licences):
            raise LicenceError(f'could not find a licence file in "{checkout}"')
        url = entry['packageRef']['location'].removesuffix('.git')
        yield Library('swift', name, state['version'], ' AND '.join(dict.fromkeys(map(identify, licences))),
                      {str(path.relative_to(checkout)): read(path) for path in files},
                      f'git+{url}@{state["revision"]}', f'pkg:swift/{url.removeprefix("https://")}@{state["version"]}')
        if name == 'swift-nio':
            yield ushet(checkout / 'Sources/CNIOAtomics/src/cpp_magic.h')
        if name == 'swift-nio-ssl':
            yield boringssl(checkout / 'Sources/CNIOBoringSSL', read(licences[0]))


def ushet(header: Path) -> Library:
    """swift-nio bundles one header of uSHET, and only links to its licence."""
    if USHET_REVISION not in read(header):
        raise LicenceError(f'"{header}" is from an unknown revision\nHINT: Review its licence, and update scripts/linked_libraries.py.')
    text = f'Copyright (c) 2014 Thomas Nixon, Jonathan Heathcote\n\n{read(STANDARD_LICENCES / "MIT.txt")}'
    return Library('bundled', 'uSHET', USHET_REVISION, 'MIT', {header.name: text},
                   f'git+https://github.com/18sg/uSHET@{USHET_REVISION}')


def boringssl(directory: Path, apache: str) -> Library:
    """The copy in swift-nio-ssl has no licence file. Its copyright holders and its licence are in the headers of its files."""
    revision = read(directory / 'hash.txt').split()[-1]
    holders: set[str] = set()
    for path in sorted(filter(Path.is_file, directory.rglob('*'))):
        text = path.read_text(encoding='utf-8', errors='replace')
        lines = re.findall(r'(?m)^\W*(Copyright .*)', text)
        if lines and 'Apache License' not in text:
            raise LicenceError(f'"{path}" is not under the Apache License\nHINT: Add its licence to scripts/linked_libraries.py.')
        holders.update(lines)
    if not holders:
        raise LicenceError(f'could not find a copyright notice in "{directory}"')
    return Library('bundled', 'BoringSSL', revision, 'Apache-2.0', {'Copyright': '\n'.join(sorted(holders)), 'Licence': apache},
                   f'git+https://boringssl.googlesource.com/boringssl@{revision}')


def debian_packages(status: str) -> Iterator[dict[str, str]]:
    """The fields of each installed package in a dpkg status file."""
    for paragraph in status.split('\n\n'):
        fields = dict(re.findall(r'(?m)^([A-Za-z-]+): (.*)$', paragraph))
        if fields.get('Status', '').endswith(' installed'):
            yield fields


def debian_purl(fields: dict[str, str]) -> str:
    version = fields['Version'].replace('+', '%2B').replace(':', '%3A')
    return f'pkg:deb/debian/{fields["Package"]}@{version}?arch={fields["Architecture"]}'


def swift_runtime() -> Iterator[Library]:
    """The standard library, Dispatch and FoundationEssentials, which share the toolchain's licence, and the third-party code in them."""
    if CROSS:
        version, = (row['Version'] for row in debian_packages(read(CROSS / 'root/status')) if row['Package'] == 'swiftlang')
        path = CROSS / 'root/usr/share/doc/swiftlang/copyright'
    else:
        target = json.loads(subprocess.check_output(['swiftc', '-print-target-info']))
        version = target['compilerVersion'].split('Swift version ')[1].split()[0]
        # The second path is that of Debian's toolchain.
        paths = Path(target['paths']['runtimeResourcePath'], '../../share/swift/LICENSE.txt'), Path('/usr/share/doc/swiftlang/copyright')
        path = next(filter(Path.exists, paths), paths[0])
    yield Library('swift', 'swift-runtime', version, 'Apache-2.0 WITH Swift-exception', {path.name: read(path)})
    # swift-foundation records no upstream versions, so its copies are identified by its own version and location.
    source = 'git+https://github.com/swiftlang/swift-foundation'
    for name, (licence, holder) in FOUNDATION_CREDITS.items():
        terms = read(path if licence == 'Apache-2.0' else STANDARD_LICENCES / f'{licence}.txt')
        yield Library('bundled', name, version, licence, {licence: f'Copyright (c) {holder}\n\n{terms}'}, source)


def portable_libraries() -> Iterator[Library]:
    """The libraries that scripts/link-portable adds."""
    root, conda = (CROSS / 'root', CROSS / 'sysroot') if CROSS else (Path('/'), ROOT / '.build-sysroot')
    installed = {row['Package']: row for row in debian_packages(read(root / ('status' if CROSS else 'var/lib/dpkg/status')))}
    for name, licence in DEBIAN_ARCHIVES.items():
        text = read(root / 'usr/share/doc' / name / 'copyright')
        yield Library('debian', name, installed[name]['Version'], licence, {'copyright': text}, purl=debian_purl(installed[name]))
    runtimes = [json.loads(read(path)) for path in sorted(conda.glob('conda-meta/lib*-devel_*.json'))]
    if not runtimes:
        raise LicenceError(f'could not find the GCC runtime libraries in "{conda}"\nHINT: Run "make dist" first.')
    for runtime in runtimes:
        # conda-forge ships no licence text with these packages, and the exception requires none in a compiled program.
        if not runtime['license'].endswith('WITH GCC-exception-3.1'):
            raise LicenceError(f'"{runtime["name"]}" is not under the GCC Runtime Library Exception')
        yield Library('conda', runtime['name'], runtime['version'], runtime['license'], {}, 'https://gcc.gnu.org')


def linked_libraries(*, is_portable: bool) -> list[Library]:
    return [*swift_packages(build_directory()), *swift_runtime(), *(portable_libraries() if is_portable else [])]
