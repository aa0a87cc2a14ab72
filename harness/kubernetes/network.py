"""The cluster's network: a bridge on the hub, which also runs the control plane and the clients. No route leads out of it."""

from .host import Host, run

CLIENT, API = '10.200.0.1', '10.200.0.2'
API_HOSTS = {'api1': '10.200.0.3', 'api2': '10.200.0.4'}
PODS, SERVICES, API_SERVICE = '10.244.0.0/16', '10.96.0.0/16', '10.96.0.1'
MAXIMUM_NODES = 200


def _mac(address: str) -> str:
    return f'02:00:00:00:00:{int(address.rpartition(".")[2]):02x}'


def _ip(host: Host, *commands: str) -> None:
    run('nsenter', '--target', host.pid, '--net', 'ip', '-batch', '-', text='\n'.join(commands) + '\n')


class Network:
    def __init__(self, hub: Host, nodes: list[str]) -> None:
        self._hub = hub
        self.addresses = API_HOSTS | {node: f'10.200.0.{10 + number}' for number, node in enumerate(nodes, 1)}
        self.pod_subnets = {node: f'10.244.{number}.0/24' for number, node in enumerate(nodes, 1)}

    def create(self) -> None:
        _ip(self._hub, f'link add eth0 address {_mac(CLIENT)} type bridge')
        self._configure(self._hub, CLIENT, API)
        # The hub's kube-proxy must not see the traffic between the nodes. The setting applies to this network namespace only.
        self._hub.run('sysctl', '--quiet', '--ignore', 'net.bridge.bridge-nf-call-iptables=0')

    def plug(self, host: Host) -> None:
        address = self.addresses[host.name]
        _ip(self._hub, f'link add {host.name} type veth peer name eth0 address {_mac(address)} netns {host.pid}',
            f'link set {host.name} master eth0 up')
        self._configure(host, address)

    def unplug(self, host: Host) -> None:
        _ip(self._hub, f'link delete {host.name}')

    def _configure(self, host: Host, *addresses: str) -> None:
        _ip(host, *(f'address add {address}/24 dev eth0' for address in addresses), 'link set lo up', 'link set eth0 up',
            f'route add {SERVICES} dev eth0',
            *(f'route add {subnet} via {self.addresses[node]}' for node, subnet in self.pod_subnets.items() if node != host.name),
            # With permanent neighbours, a dead host is silent, as in a cloud. Otherwise clients would get "No route to host".
            *(f'neighbour replace {peer} lladdr {_mac(peer)} dev eth0 nud permanent'
              for name, peer in self.addresses.items() if name != host.name))

    def isolate(self, node: str) -> None:
        """Drop all traffic between the node with its pods and everything else."""
        self._drop(node, '0.0.0.0/0')

    def isolate_from_api(self, node: str) -> None:
        self._drop(node, API, *API_HOSTS.values())

    def _drop(self, node: str, *peers: str) -> None:
        addresses = ', '.join(peers)
        self._hub.run('nft', '-f', '-', text=f"""table bridge {node} {{
            chain from {{ type filter hook prerouting priority 0; iifname "{node}" ip daddr {{ {addresses} }} drop; }}
            chain into {{ type filter hook postrouting priority 0; oifname "{node}" ip saddr {{ {addresses} }} drop; }}
        }}
        """)

    def heal(self, node: str) -> None:
        self._hub.run('nft', 'delete', 'table', 'bridge', node)
