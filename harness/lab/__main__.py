"""The port allocator and the etcd launcher for shell scripts.

usage: python3 -m lab port
       python3 -m lab etcd DATA_DIRECTORY CLIENT_PORT PEER_PORT [ETCD_OPTION...]    ETCD names the binary
"""
import os
import sys

from .etcd import Etcd
from .ports import free_port

match sys.argv[1:]:
    case ['port']:
        print(free_port())
    case ['etcd', data_dir, port, peer_port, *options]:
        etcd = Etcd('default', data_dir, int(port), int(peer_port), binary=os.environ.get('ETCD', 'etcd'), options=options)
        # etcd replaces this process, so the caller's process ID remains valid.
        os.execvp(etcd.binary, etcd.command)
    case _:
        sys.exit(__doc__)
