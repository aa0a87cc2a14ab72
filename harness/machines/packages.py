"""The parts of scripts/test-dist."""
import os
import re
import shutil
from functools import partial

from .site import ENVIRONMENT, PROJECT, Failure, Machine, Site, call, say, until

SUITES = {11: 'bullseye', 12: 'bookworm', 13: 'trixie'}
DIST = PROJECT / 'dist'
INSTALL = 'apt-get install -qy --no-install-recommends'
DROP_INS = '/etc/systemd/system/patroni.service.d'
MEMBER = '''
scope: shop
name: pg1
embedded: {path: HOME/shop.db}
restapi: {listen: "127.0.0.1:8008"}
bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5}}
postgresql:
  listen: 127.0.0.1:5432
  data_dir: HOME/shop
  bin_dir: BIN
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
'''.replace('HOME', '/var/lib/postgresql')


def expect(condition, what):
    if not condition:
        raise Failure(what)


def artifact(pattern):
    found = [path for path in DIST.glob(pattern) if '+next' not in path.name]
    if len(found) != 1:
        raise SystemExit(f'test-dist: expected one {pattern} in dist; run "make dist"')
    return found[0]


class PackageSite(Site):
    """Machines of several Debian releases. The artifacts, and a later version of each package, are in /mnt."""

    def prepare_package(self):
        self.runtime = ''
        call('sha256sum', '--check', 'SHA256SUMS', cwd=DIST)
        for suffix in ('deb', 'rpm', 'tar.gz'):
            shutil.copy(artifact(f'patroni-swift*.{suffix}'), self.shared / f'first.{suffix}')
        version = call('dpkg-deb', '--field', self.shared / 'first.deb', 'Version').strip() + '+next'
        for script, suffix in (('package', 'deb'), ('package-rpm', 'rpm')):
            call(PROJECT / 'scripts' / script, version, env=dict(os.environ, BUILD=str(DIST)))
            shutil.move(next(DIST.glob(f'*+next*.{suffix}')), self.shared / f'next.{suffix}')
        for directory in ('scripts', 'harness/lab'):
            shutil.copytree(PROJECT / directory, self.shared / directory)

    def prepare_debian(self):
        """The roots are prepared on first use."""

    def install(self):
        """Each part installs what it tests."""

    def debian_machine(self, release, name='pg1', number=1):
        root = ((self.options.roots or self.work) / SUITES[release]).resolve()
        if not (root / 'lib/systemd/systemd').exists():
            mirror = re.search(r'^\S+/debian/$', call('apt-get', 'indextargets', '--format', '$(REPO_URI)'), re.MULTILINE)[0]
            call('debootstrap', '--variant=minbase', '--include=systemd,systemd-sysv', SUITES[release], root, mirror)
        # The machines cannot reach a mirror, so the packages are downloaded in advance.
        if not (root / 'downloaded').exists():
            shutil.copy(self.shared / 'first.deb', root / 'tmp')
            call('chroot', root, *ENVIRONMENT, 'sh', '-ec', f'apt-get update; {INSTALL} -d /tmp/first.deb; rm /tmp/first.deb;'
                 f'{INSTALL} -d postgresql python3 rpm patroni python3-etcd iproute2 etcd-server etcd-client; touch /downloaded')
        self.layers = [root]
        return self.machine(name, number)


def install_postgres(machine, packages=''):
    machine.run(f'{INSTALL} postgresql-common; echo "create_main_cluster = false" >> /etc/postgresql-common/createcluster.conf;'
                f'{INSTALL} postgresql {packages}')
    return machine.run('ls /usr/lib/postgresql').strip()


def sql(machine, statement):
    return machine.run(f'runuser -u postgres -- psql -XAtq -h /var/run/postgresql -c "{statement}"').strip()


def run_demo(machine, programs):
    machine.run(f'ONCE=1 BUILD={programs} /mnt/scripts/demo')
    say('the demo failed over')


def start_member(machine, version):
    text = MEMBER.replace('BIN', f'/usr/lib/postgresql/{version}/bin')
    machine.run(f"mkdir -p /etc/patroni; cat > /etc/patroni/patroni.yml << 'END'{text}END\n"
                'systemctl daemon-reload; systemctl enable --now patroni')
    until(lambda: sql(machine, 'CREATE TABLE t (n int)'))


def main_pid(machine, unit):
    return machine.run(f'systemctl show --property MainPID --value {unit}').strip()


def check_fencer(machine):
    """The fencer acts only in a cluster that has a second member."""
    machine.run('sed "s/pg1/pg2/; s/8008/8018/; s/5432/5433/; s|/shop$|/shop2|" /etc/patroni/patroni.yml > /run/pg2.yml;'
                'echo "tags: {nofailover: true}" >> /run/pg2.yml;'
                'systemd-run --unit pg2 --uid postgres -p KillMode=process $(PATH=/usr/local/bin:$PATH which patroni) /run/pg2.yml')
    until(lambda: expect(sql(machine, 'SELECT state FROM pg_stat_replication') == 'streaming', 'no replica is streaming'))
    machine.run('sleep 4')
    agent = main_pid(machine, 'patroni')
    postmaster = machine.run('head -n 1 /var/lib/postgresql/shop/postmaster.pid').strip()
    machine.run(f'kill -STOP {agent}')
    until(lambda: expect(machine.attempt(f'test -e /proc/{postmaster}/cwd')[0], 'PostgreSQL outlives the lease'), 40)
    machine.run(f'kill -CONT {agent}')
    until(lambda: sql(machine, 'INSERT INTO t VALUES (0)'), 90)
    machine.run('journalctl -u patroni | grep -i "fencer.*PostgreSQL"; systemctl stop pg2')
    say('the fencer terminated PostgreSQL while the agent was frozen')


def check_upgrade(machine, command, unit='patroni'):
    """One session must be able to write before, during and after the upgrade."""
    agent = main_pid(machine, unit)
    writer = machine.start('until [ -e /run/upgraded ]; do echo "INSERT INTO t VALUES (1);"; sleep 0.1; done |'
                           'runuser -u postgres -- psql -Xq -v ON_ERROR_STOP=1')
    try:
        machine.run(command)
        until(lambda: expect(main_pid(machine, unit) not in (agent, '0'), 'the old agent is still running'))
        until(lambda: machine.run(f'systemctl is-active {unit}'))
        # Longer than ttl: the new agent must have renewed the leader lock.
        machine.run('sleep 32')
    finally:
        machine.run('touch /run/upgraded')
        output = writer.communicate()[0]
    expect(writer.returncode == 0, f'the session was interrupted: {output}')
    say('upgraded without interrupting a session')


def check_removal(machine, command):
    machine.run(command)
    expect(machine.attempt('pgrep -x "postgres|patroni"')[0], 'the member is still running')
    machine.run('test ! -e /usr/bin/patroni; test -e /etc/patroni/patroni.yml; test -e /var/lib/postgresql/shop/PG_VERSION')
    say('removed; configuration and data remain')


def start_external_etcd(machine: Machine) -> None:
    machine.run(f'{INSTALL} etcd-server; printf "ETCD_%s_CLIENT_URLS=http://10.0.0.1:2379\\n" LISTEN ADVERTISE > /etc/default/etcd;'
                'systemctl restart etcd')


def check_init_with_old_openssl(machine: Machine) -> None:
    """Debian 11 has OpenSSL 1.1.1, as RHEL 8 does. Its etcd 3.3 can only be an external DCS."""
    machine.run(f'{INSTALL} /mnt/next.deb iproute2 etcd-client; rm /etc/patroni/patroni.yml; openssl version | grep -F 1.1.1')
    start_external_etcd(machine)
    status, output = machine.attempt('timeout 60 patroni init fresh --yes')
    expect(status == 1 and '3.4 or later' in output, f'init should reject etcd 3.3: {output}')
    machine.run('patroni init fresh --yes --etcd 10.0.0.1:2379')
    machine.run('openssl verify -x509_strict -CAfile /etc/patroni/tls/ca.crt /etc/patroni/tls/member.pem')
    expect(until(partial(sql, machine, 'SHOW ssl')) == 'on', 'PostgreSQL does not use the certificate')
    say('init created the certificates with OpenSSL 1.1.1')


def debian(release, site):
    machine = site.debian_machine(release)
    machine.run(f'{INSTALL} /mnt/first.deb; patroni --version')
    version = install_postgres(machine, 'python3')
    run_demo(machine, '/usr/bin')
    start_member(machine, version)
    check_fencer(machine)
    check_upgrade(machine, f'{INSTALL} /mnt/next.deb')
    check_removal(machine, 'apt-get remove -qy patroni-swift')
    if release == 11:
        check_init_with_old_openssl(machine)


def old_glibc(site):
    call(PROJECT / 'scripts/install-sysroot', site.shared / 'conda', 'libpq', 'patchelf')
    call('chmod', '-R', 'a+rX', site.shared / 'conda')
    machine = site.debian_machine(12)
    version = install_postgres(machine, 'python3 procps')
    machine.run('tar -xzf /mnt/first.tar.gz -C /usr/local --strip-components=1;'
                'old=$(echo /mnt/conda/*-conda-linux-gnu/sysroot/lib64);'
                '/mnt/conda/bin/patchelf --set-interpreter $old/ld-2.28.so --force-rpath --set-rpath $old:/mnt/conda/lib'
                ' /usr/local/bin/patroni')
    run_demo(machine, '/usr/local/bin')
    start_member(machine, version)
    libraries = machine.run(f'cat /proc/{main_pid(machine, "patroni")}/maps')
    expect('libc-2.28.so' in libraries and not re.search(r' /usr/lib/\S+\.so', libraries), f'unexpected libraries: {libraries}')
    check_fencer(machine)


def rpm(site):
    say(call('rpmlint', '--strict', '--config', PROJECT / 'deploy/rpm/rpmlint.toml', artifact('*.rpm')).strip().splitlines()[-1])
    machine = site.debian_machine(12)
    version = install_postgres(machine, 'rpm procps')
    # The files of an earlier installation: only patroni.yml was in use.
    machine.run('mkdir /etc/patroni; touch /etc/patroni/patroni.yml; echo "name: [" > /etc/patroni/unused.yml')
    # The rpm database of a Debian system is empty, so it cannot satisfy dependencies.
    machine.run('rpm --install --nodeps /mnt/first.rpm; rpm --verify --nodeps patroni-swift')
    start_member(machine, version)
    check_upgrade(machine, 'rpm --upgrade --nodeps /mnt/next.rpm')
    check_removal(machine, f'rpm --erase patroni-swift; test ! -e {DROP_INS}')


def pgdg_layout(site):
    """Debian's programs under PGDG's paths, without postgresql-common."""
    machines = [site.debian_machine(12, f'pg{number}', number) for number in (1, 2)]
    for machine in machines:
        install_postgres(machine, 'rpm procps etcd-server etcd-client iproute2')
        machine.run('systemctl disable --now etcd postgresql; rpm --install --nodeps /mnt/first.rpm;'
                    'usermod -d /var/lib/pgsql -m postgres; rm /usr/bin/pg_lsclusters; touch /usr/bin/dnf; chmod +x /usr/bin/dnf;'
                    'mv /usr/bin/apt /usr/bin/apt-get /root; mv /usr/lib/postgresql /usr/lib/hidden')
    status, output = machines[0].attempt('patroni init shop --yes')
    expect(status == 1 and 'dnf install' in output, f'init should name the missing package: {output}')
    for machine in machines:
        machine.run('mv /usr/lib/hidden/15 /usr/pgsql-15; ln -s /usr/pgsql-15 /usr/lib/hidden/15;'
                    'mkdir -p /usr/lib/postgresql/15; ln -s /usr/pgsql-15/lib /usr/lib/postgresql/15/lib;'
                    'ln -sf /usr/pgsql-15/bin/psql /usr/bin/psql')
    output = machines[0].run('patroni init shop --yes')
    machines[1].run(re.search(r'echo K1.*|patroni join \S+ --token K1\S+', output).group())
    for machine in machines:
        expect(until(partial(sql, machine, 'SHOW data_directory')) == '/var/lib/pgsql/shop', 'wrong data directory')
    until(lambda: expect(sql(machines[0], 'SELECT state FROM pg_stat_replication') == 'streaming', 'no replica'))
    say('init and join used /usr/pgsql-15 and /var/lib/pgsql')


def check_reinit_when_unregistered(replica: Machine, version: str) -> None:
    """Follows the hint of `patroni unregister`, reinitializes the replica, and registers its cluster again."""
    unit, config = f'patroni@{version}-main', f'/etc/patroni/{version}-main.yml'
    etc, marker = f'/etc/postgresql/{version}/main', f'/var/lib/postgresql/{version}/main/marker'

    def require_streaming() -> None:
        expect(sql(replica, 'SELECT status FROM pg_stat_wal_receiver') == 'streaming', 'the replica is not streaming')

    replica.run(f'systemctl stop {unit}; cp -a {config} /root/member.yml; cp -a {etc} /var/lib/postgresql/config;'
                f'sed -i "s|config_dir: .*|config_dir: /var/lib/postgresql/config|" {config}; systemctl start {unit}')
    until(require_streaming, 120)
    replica.run(f'patroni unregister; test ! -e {etc}/postgresql.conf; touch {marker}')
    until(partial(replica.run, f'patronictl -c {config} reinit --force --wait {version}-main {replica.name};'
                               f'test ! -e {marker}'))
    until(require_streaming, 120)
    replica.run(f'test ! -e {etc}/postgresql.conf; systemctl stop {unit}; mv {etc}/postgresql.conf.adopted {etc}/postgresql.conf;'
                f'cp -a /root/member.yml {config}; systemctl start {unit}')
    say('reinitialized after "patroni unregister"')


def migration(release, site):
    first, second = machines = [site.debian_machine(release, f'pg{number}', number) for number in (1, 2)]
    for machine in machines:
        version = install_postgres(machine, 'patroni python3-etcd iproute2')
    start_external_etcd(first)
    unit, config = f'patroni@{version}-main', f'/etc/patroni/{version}-main.yml'
    control = f'patronictl -c {config}'

    def configure(machine, options=''):
        machine.run('echo "etcd3: {host: \'10.0.0.1:2379\'}" | sed "s/{/\\n  /; s/}//" > /etc/patroni/dcs.yml;'
                    f'pg_createconfig_patroni --hostip={machine.address} --network=10.0.0.0/24 {options} {version} main')

    def check_replication(primary, replica):
        def write():
            expect(sql(primary, 'SELECT state FROM pg_stat_replication') == 'streaming', 'no replica is streaming')
            return sql(primary, 'SET client_min_messages = error; CREATE TABLE IF NOT EXISTS t (n serial);'
                                'INSERT INTO t DEFAULT VALUES RETURNING n')
        row = until(write, 120)
        until(lambda: expect(sql(replica, f'SELECT count(*) > 0 FROM t WHERE n = {row}') == 't', 'the row is missing'))

    def program(machine):
        return machine.run(f'readlink /proc/{main_pid(machine, unit)}/exe')

    for machine in machines:
        configure(machine)
        machine.run(f'systemctl enable --now {unit}')
        until(partial(sql, machine, 'SELECT 1'), 120)
    check_replication(first, second)
    expect('python' in program(second), "Debian's Patroni is not running")

    original = second.run(f'cat {config}')
    second.run(f'systemctl stop {unit}; {INSTALL} /mnt/first.deb')
    configure(second, '--force')
    expect(second.run(f'cat {config}') == original, "pg_createconfig_patroni writes another file than Debian's")
    second.run(f'runuser -u postgres -- patroni preflight {config}; sync')
    second.die()
    second.boot()
    check_replication(first, second)
    expect(program(second) == '/usr/bin/patroni\n', 'the new agent is not running')
    expect(second.attempt('systemctl is-active patroni')[1] == 'inactive\n', 'patroni.service starts a second agent')
    say('the migrated member started after a reboot')

    for unregisters in (False, True):
        second.run(f'touch /var/lib/postgresql/{version}/main/marker')
        if unregisters:
            second.run(f'systemctl stop {unit}; pg_dropcluster {version} main; systemctl start {unit}')
        else:
            until(partial(second.run, f'{control} reinit --force --wait {version}-main pg2'))
        until(partial(second.run, f'test ! -e /var/lib/postgresql/{version}/main/marker'))
        check_replication(first, second)
    say('reinitialized, and created from nothing')
    check_reinit_when_unregistered(second, version)
    check_replication(first, second)

    until(partial(second.run, f'{control} switchover --force --candidate pg2 | grep -i success'))
    check_replication(second, first)
    check_upgrade(second, f'{INSTALL} /mnt/next.deb', unit)

    until(partial(second.run, f'{control} switchover --force --candidate pg1 | grep -i success'))
    check_replication(first, second)
    second.run(f'{INSTALL} patroni; systemctl start {unit}')
    check_replication(first, second)
    expect('python' in program(second), "Debian's Patroni is not running again")
    output = second.run(f'dpkg --purge patroni-swift; test ! -e {DROP_INS}')
    expect('Delete them' not in output, f"the purge advises deleting the running member's files: {output}")
    say("returned to Debian's package")

    # A node that never had Debian's package uses the template and the bootstrap method of this one.
    third = site.debian_machine(release, 'pg3', 3)
    install_postgres(third, '/mnt/first.deb iproute2')
    third.run('echo "etcd3: {host: \'10.0.0.1:2379\'}" > /etc/patroni/dcs.yml;'
              f'pg_createconfig_patroni --hostip=10.0.0.3 {version} my-shop; sed -i "s/#FIXME/secret/" /etc/patroni/*-my-shop.yml;'
              f'systemctl start patroni@{version}-my-shop')
    expect(until(partial(sql, third, 'SHOW config_file')).startswith(f'/etc/postgresql/{version}/my-shop/'), 'not registered')
    say('bootstrapped a new cluster in the same layout')
    # With Debian's template, a member that is added after the installation also requires the drop-in.
    third.run(f'test ! -e {DROP_INS}; cp /usr/share/patroni/config.yml.in /etc/patroni;'
              f'pg_createconfig_patroni --hostip=10.0.0.3 {version} later;'
              'systemctl show --property ExecStart patroni | grep -F /etc/patroni/config.yml')


PARTS = {
    **{f'debian-{release}': partial(debian, release) for release in SUITES},
    'glibc-2.28': old_glibc,
    'rpm': rpm,
    'pgdg-layout': pgdg_layout,
    **{f'migration-{release}': partial(migration, release) for release in (12, 13)},
}
