"""Debian 12 machines on one computer: a root each, booted by its own systemd in namespaces of its own.

They are joined by a bridge in a further network namespace, so nothing touches this computer's network, and none of them
reaches beyond the bridge. A machine dies by SIGKILL to its process 1; what it had written but not flushed survives.
"""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

PROJECT = Path(__file__).resolve().parents[2]
ENVIRONMENT = ['env', '-i', 'PATH=/usr/sbin:/usr/bin:/sbin:/bin', 'LANG=C.UTF-8', 'DEBIAN_FRONTEND=noninteractive']
# Programs that optional features require. The packages' own services stay disabled.
TOOLS = 'pgbackrest iproute2 iputils-arping haproxy'
# Packages that a page of the manual installs, or that the result of `make package` requires. They are only downloaded.
DOWNLOADS = 'pgbouncer python3 cron prometheus curl libyaml-0-2'

# The kernel's settings and clock stay out of the machine's reach.
BOOT = r'''
set -e
hostname "$NAME"
mount -t overlay -o "lowerdir=$LOWER,upperdir=$DISK/upper,workdir=$DISK/work" overlay "$DISK/top"
cd "$DISK/top"
echo "$NAME" > etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$NAME" > etc/hosts
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
mount --bind -o ro "$SHARED" mnt
mkdir -p srv/shared
mount --bind "$VOLUME" srv/shared
for folder in $RUNTIME; do mkdir -p ".$folder"; mount --bind -o ro "$folder" ".$folder"; done
mkdir -p old
pivot_root . old
umount -l /old
exec env -i container=other setpriv --bounding-set -sys_time,-sys_module,-sys_boot,-sys_rawio,-mknod,-syslog /lib/systemd/systemd
'''


class Failure(Exception):
    pass


def say(text):
    print(time.strftime('%T'), text, flush=True)


def until(check, seconds=60):
    """Repeats `check` until it raises no Failure, and returns its result."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return check()
        except Failure:
            if time.monotonic() > deadline:
                raise
        time.sleep(1)


def call(*words, **options):
    result = subprocess.run([str(word) for word in words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    if result.returncode:
        raise Failure(f'{" ".join(map(str, words))}: {result.stdout[-2000:]}')
    return result.stdout


class Machine:
    def __init__(self, site, name, number, layers, bridge):
        self.bridge = bridge
        self.site, self.name, self.address, self.layers = site, name, f'10.0.0.{number}', layers
        self.disk = Path(tempfile.mkdtemp(prefix=f'{name}.', dir=site.work))
        for folder in ('upper', 'work', 'top'):
            (self.disk / folder).mkdir(mode=0o755)
        self.network = f'{site.switch}-{self.disk.name}'
        self.group = site.groups / self.network
        self.process = None

    def boot(self):
        self.port = f'port{self.site.next_port()}'
        call('ip', 'netns', 'add', self.network)
        call('ip', '-n', self.site.switch, 'link', 'add', self.port, 'type', 'veth', 'peer', 'eth0', 'netns', self.network)
        # `ip` knows no other word for a port's bridge.
        call('ip', '-n', self.site.switch, 'link', 'set', self.port, "master", self.bridge, 'up')
        call('ip', '-n', self.network, 'address', 'add', f'{self.address}/24', 'dev', 'eth0')
        hardware = f'02:00:00:00:00:{int(self.address.split(".")[-1]):02x}'
        call('ip', '-n', self.network, 'link', 'set', 'eth0', 'address', hardware, 'up')
        self.group.mkdir()
        variables = dict(os.environ, NAME=self.name, DISK=str(self.disk), LOWER=':'.join(map(str, self.layers)),
                         SHARED=str(self.site.shared), VOLUME=str(self.site.volume),
                         RUNTIME=f'{self.site.runtime} {self.site.options.pgbouncer or ""}')
        self.process = subprocess.Popen(
            ['sh', '-c', 'echo $$ > "$0" && exec "$@"', self.group / 'cgroup.procs', 'nsenter', f'--net=/run/netns/{self.network}',
             'unshare', '--mount', '--pid', '--uts', '--ipc', '--cgroup', '--fork', '--kill-child', 'bash', '-c', BOOT],
            env=variables, stdin=subprocess.DEVNULL, start_new_session=True)

        def is_up():
            children = Path(f'/proc/{self.process.pid}/task/{self.process.pid}/children').read_text().split()
            if not children or Path(f'/proc/{children[0]}/comm').read_text() != 'systemd\n':
                raise Failure(f'{self.name} does not boot')
            self.first = int(children[0])
            # The agent's unit is not ready before the store answers, which a machine that boots can't count on.
            self.run('systemctl is-active basic.target && ! systemctl list-jobs | grep -E "postgresql| etcd"')
        time.sleep(0.5)
        until(is_up)

    def add_address(self, address):
        call('ip', '-n', self.network, 'address', 'add', f'{address}/24', 'dev', 'eth0')

    @contextlib.contextmanager
    def firewall(self, rule):
        """Applies an nftables rule to the packets that reach this machine, in its own network namespace."""
        nft = ('ip', 'netns', 'exec', self.network, 'nft')
        call(*nft, f'add table inet test; add chain inet test input {{ type filter hook input priority 0; }};'
                   f' add rule inet test input {rule}')
        try:
            yield
        finally:
            call(*nft, 'delete table inet test')

    def die(self):
        """Its address falls silent, as that of a machine without power does."""
        if self.process is None:
            return
        call('ip', '-n', self.site.switch, 'link', 'delete', self.port)
        self.process.kill()
        self.process.wait()
        self.process = None
        while 'populated 1' in (self.group / 'cgroup.events').read_text():
            time.sleep(0.05)
        for folder, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(folder)
        call('ip', 'netns', 'delete', self.network)

    def start(self, command):
        if self.process is None:
            raise Failure(f'{self.name} is dead')
        return subprocess.Popen(
            ['nsenter', '-t', str(self.first), '-m', '-u', '-i', '-n', '-p', '-r', '-w', *ENVIRONMENT, 'bash', '-ec', command],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def attempt(self, command):
        process = self.start(command)
        try:
            output = process.communicate(timeout=600)[0]
        except subprocess.TimeoutExpired:
            raise Failure(f'{command} on {self.name} does not end') from None
        return process.returncode, output

    def run(self, command, loud=False):
        status, output = self.attempt(command)
        if status:
            raise Failure(f'{command} on {self.name}: status {status}: {output[-3000:]}')
        if loud:
            say(re.sub(r'K1\S+', 'K1…', f'{self.name}$ {command}\n' + ''.join(f'    {line}\n' for line in output.splitlines())))
        return output

    def kill(self, process):
        """The command that `start` has begun, and none of the programs that it has started."""
        for child in Path(f'/proc/{process.pid}/task/{process.pid}/children').read_text().split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(child), signal.SIGKILL)
        process.communicate()

    def interrupt(self, command, seconds, whole):
        """Kills the command, or the whole machine, which boots again. False: the command had ended before."""
        process = self.start(f'exec {command}')
        try:
            output = process.communicate(timeout=max(seconds, 0.05))[0]
        except subprocess.TimeoutExpired:
            if whole:
                self.die()
                process.communicate()
                self.boot()
            else:
                self.kill(process)
            return process.returncode != 0
        if process.returncode:
            raise Failure(f'{command} on {self.name}: {output}')
        return False


class Site:
    """The bare root, a layer over it in which apt has installed the packages, and the machines that are copies of both."""

    def __init__(self, options):
        self.options, self.machines, self.ports = options, [], 0
        self.switch = f'patroni-{os.getpid()}'
        mount = call('findmnt', '-n', '-t', 'cgroup2', '-o', 'TARGET').split()[0]
        self.groups = Path(mount + re.search(r'^0::(.*)', Path('/proc/self/cgroup').read_text(), re.M)[1])

    def __enter__(self):
        self.work = Path(tempfile.mkdtemp(prefix='patroni-machines.', dir='/var/tmp'))
        self.shared = self.work / 'shared'
        self.shared.mkdir()
        # Writable on all machines as /srv/shared, like an NFS export.
        self.volume = self.work / 'volume'
        self.volume.mkdir()
        self.volume.chmod(0o1777)
        call('ip', 'netns', 'add', self.switch)
        try:
            call('ip', '-n', self.switch, 'link', 'add', 'switch', 'up', 'type', 'bridge')
            self.prepare_package()
            self.prepare_debian()
            self.install()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.clear()
        call('ip', 'netns', 'delete', self.switch)
        if self.options.keep:
            say(f"the machines' files are in {self.work}")
        else:
            shutil.rmtree(self.work)

    def prepare_package(self):
        package, self.runtime = self.options.package, ''
        if self.options.next_etcd:
            shutil.copy(self.options.next_etcd, self.shared / 'etcd')
        if self.options.earlier:
            shutil.copy(self.options.earlier, self.shared / 'patroni-earlier')
        if package:
            shutil.copy(package, self.shared / 'patroni-swift.deb')
            return
        program, programs = Path(os.environ.get('BUILD', PROJECT / 'dist')) / 'patroni', self.work / 'programs'
        programs.mkdir()
        call('strip', '-o', programs / 'patroni', program)
        (programs / 'patronictl').symlink_to('patroni')
        # A debug build needs the toolchain's libraries.
        self.runtime = ' '.join(re.findall(r'=> (\S+)/libswiftCore', call('ldd', program)))
        # The version is higher than any release's, so that apt upgrades to it. Concurrent runs build their packages in one directory.
        version = f'999+machines{os.getpid()}'
        call(PROJECT / 'scripts/package', version, env=dict(os.environ, BUILD=str(programs)))
        shutil.move(next(PROJECT.glob(f'dist/patroni-swift_{version}_*.deb')), self.shared / 'patroni-swift.deb')

    def prepare_debian(self):
        self.debian = (self.options.debian or self.work / 'debian').resolve()
        if not (self.debian / 'lib/systemd/systemd').exists():
            if not shutil.which('debootstrap'):
                raise SystemExit('test-machines: apt-get install debootstrap')
            mirror = re.search(r'^\S+/debian/$', call('apt-get', 'indextargets', '--format', '$(REPO_URI)'), re.M)[0]
            say(f'a clean Debian 12 in {self.debian}')
            call('debootstrap', '--variant=minbase', '--include=systemd,systemd-sysv', 'bookworm', self.debian, mirror)
        # The machines have no way to a mirror, so the packages wait in apt's cache.
        cached = f'etcd-server {TOOLS} {DOWNLOADS}'.split()
        if not all(list(self.debian.glob(f'var/cache/apt/archives/{name}_*')) for name in cached):
            shutil.copy(self.shared / 'patroni-swift.deb', self.debian / 'tmp')
            call('chroot', self.debian, *ENVIRONMENT, 'sh', '-ec',
                 f'apt-get update; apt-get install -dy /tmp/patroni-swift.deb postgresql {TOOLS} {DOWNLOADS};'
                 ' rm /tmp/patroni-swift.deb')

    def install(self):
        """Once for all machines. Beside a root that is kept the result is kept, too; later runs only replace the package."""
        kept = self.debian.with_name(self.debian.name + '-installed')
        self.layers = [kept, self.debian] if kept.exists() else [self.debian]
        first = self.machine('debian', 250)
        began = time.monotonic()
        if kept.exists():
            first.run('apt-get install -y --reinstall --allow-downgrades /mnt/patroni-swift.deb')
        else:
            first.run('apt-get install -y -o APT::Keep-Downloaded-Packages=true /mnt/patroni-swift.deb postgresql')
            say(f'measured: apt install ./patroni-swift.deb postgresql {time.monotonic() - began:.0f} s, without the download')
        first.run(f'apt-get install -y --no-install-recommends {TOOLS}; systemctl disable --now pgbackrest haproxy')
        first.run('systemctl stop postgresql@15-main etcd; : > /etc/machine-id; rm -rf /var/log/journal/*')
        first.die()
        self.machines.clear()
        layer = first.disk / 'upper'
        if not kept.exists():
            call('mv', layer, kept)
            layer = kept
        self.layers.insert(0, layer)

    def next_port(self):
        self.ports += 1
        return self.ports

    def machine(self, name, number, bridge='switch'):
        machine = Machine(self, name, number, list(self.layers), bridge)
        self.machines.append(machine)
        machine.boot()
        if self.options.pgbouncer and name != 'debian':
            # Debian 12's package still provides the unit and the default configuration.
            machine.run('dpkg-divert --no-rename /usr/sbin/pgbouncer;'
                        f' ln -s {self.options.pgbouncer}/usr/sbin/pgbouncer /usr/sbin/pgbouncer')
        return machine

    def tell_logs(self):
        for machine in self.machines:
            units = ('patroni', 'patroni@15-main', 'patroni-etcd', 'patroni-care', 'patroni-door', 'patroni-vip',
                     'patroni-pooler', 'pooler', 'pgbouncer')
            for unit in units if machine.process else ():
                if lines := machine.attempt(f'journalctl -q -n 12 -o cat -u {unit} | cut -c -240')[1]:
                    print(f'--- {machine.name}, {unit}\n{lines}', flush=True)

    def clear(self):
        for machine in self.machines:
            machine.die()
            if not self.options.keep:
                shutil.rmtree(machine.disk)
        self.machines.clear()
        if not self.options.keep:
            call('find', self.volume, '-mindepth', '1', '-delete')
