"""Tests of harness/lab with real ports, processes, etcd and PostgreSQL."""
import signal
import socket
import subprocess
import sys
import unittest

from lab import Failed
from lab.etcd import Etcd
from lab.member import Member
from lab.ports import PORTS, free_port, is_free
from lab.rest import http
from lab.sandbox import Sandbox
from lab.wait import wait_until
from lab.writer import Writer


class LabTests(unittest.TestCase):
    def sandbox(self):
        sandbox = Sandbox('patroni-lab-test.', password='secret')
        self.addCleanup(sandbox.clean)
        return sandbox

    def test_ports_are_distinct_and_skip_listeners(self):
        # With 200 listeners, an allocator that does not probe returns about 40 of their ports.
        occupied = set([port for port in PORTS[::25] if is_free(port)][:200])
        for port in occupied:
            self.addCleanup(socket.create_server(('127.0.0.1', port)).close)
        ports = {free_port() for _ in range(2000)}
        self.assertEqual(len(ports), 2000)
        self.assertFalse(ports & occupied)

    def test_etcd_keeps_its_data_across_a_restart(self):
        sandbox = self.sandbox()
        sandbox.start_etcd()
        etcd = sandbox.etcd
        self.assertEqual(http(f'{etcd.url}/v3/kv/put', 'POST', {'key': 'a2V5', 'value': 'dmFsdWU='}, timeout=30)[0], 200)
        etcd.send_signal(signal.SIGSTOP)
        etcd.stop()
        self.assertEqual(http(f'{etcd.url}/health'), (0, ''))
        sandbox.start_etcd(etcd)
        self.addCleanup(etcd.stop)
        self.assertIn('dmFsdWU=', http(f'{etcd.url}/v3/kv/range', 'POST', {'key': 'a2V5'}, timeout=30)[1])

    def test_etcd_that_exits_is_reported(self):
        sandbox = self.sandbox()
        with self.assertRaisesRegex(Failed, 'etcd exited with status'):
            sandbox.start_etcd(Etcd('lab', sandbox.dir / 'etcd', options=['--no-such-option']))

    def test_clean_kills_only_the_processes_of_the_sandbox(self):
        sandbox, sleep = Sandbox('patroni-lab-test.', password='secret'), [sys.executable, '-c', 'import time; time.sleep(60)']
        inside, outside = sandbox.spawn(sandbox.dir / 'log', *sleep, sandbox.dir / 'x', switch_user=False), subprocess.Popen(sleep)
        self.addCleanup(outside.wait)
        self.addCleanup(outside.kill)
        sandbox.clean()
        self.assertEqual(inside.wait(30), -signal.SIGKILL)
        self.assertIsNone(outside.poll())
        self.assertFalse(sandbox.dir.exists())

    def test_writer_records_only_committed_rows(self):
        sandbox = self.sandbox()
        member, log = Member(sandbox, 'anna'), sandbox.dir / 'postgres.log'
        data = sandbox.dir / 'data'
        self.assertEqual(sandbox.spawn(log, f'{sandbox.bindir}/initdb', '-N', '-A', 'trust', '-U', 'postgres', data).wait(), 0)
        server = sandbox.spawn(log, f'{sandbox.bindir}/postgres', '-D', data, '-p', member.port, '-k', data, '-h', member.address)
        self.addCleanup(server.wait)
        self.addCleanup(server.send_signal, signal.SIGQUIT)
        wait_until('PostgreSQL accepts connections', lambda: member.query('SELECT 1', 30), 60)
        member.sql('CREATE TABLE rows (id bigint CHECK (id <> 2))')
        psql = member.psql()
        writer = Writer(lambda sql: psql.query(sql, 30) == [], interval=0, retry_interval=0, close=psql.close)
        writer.start()
        wait_until('three rows', lambda: len(writer.acknowledged) >= 3, 60)
        writer.stop()
        self.assertEqual(writer.acknowledged[:3], [1, 3, 4])
        self.assertEqual([int(row) for row in member.sql('SELECT id FROM rows ORDER BY id')], writer.acknowledged)
