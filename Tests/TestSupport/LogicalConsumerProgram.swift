// A logical replication client whose speed and confirmations a test controls.

package enum LogicalConsumerProgram {
    package enum Behaviour: String, Sendable {
        /// Reads everything and responds to keepalives, but never confirms a flush of the last LSN.
        case neverConfirming
        /// Takes 50 ms for each row, and reports its progress after each commit.
        case slow
        /// Takes 50 ms for each row, and reports its progress only when the server requests it.
        case slowAndSilent
    }

    /// The client connects without a password, reads the `test_decoding` slot `feed`, and prints a dot for each row.
    package static func commandLine(_ behaviour: Behaviour, port: Int, user: String) -> [String] {
        ["/usr/bin/python3", "-c", source, behaviour.rawValue, String(port), user]
    }

    private static let source = #"""
        import socket, struct, sys, time
        behaviour, port, user = sys.argv[1:]
        connection = socket.socket()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 100_000)
        connection.connect(('127.0.0.1', int(port)))
        reader = connection.makefile('rb')

        def send(kind, body):
            connection.sendall(kind + struct.pack('!I', len(body) + 4) + body)

        def report(position):
            flushed = 1 if behaviour == 'neverConfirming' else position
            send(b'd', struct.pack('!cQQQQ?', b'r', position, flushed, flushed, 0, False))

        options = f'user\0{user}\0database\0postgres\0replication\0database\0application_name\0capture\0\0'
        send(b'', struct.pack('!I', 0x30000) + options.encode())
        while header := reader.read(5):
            kind, length = struct.unpack('!cI', header)
            body = reader.read(length - 4)
            if kind == b'Z':
                send(b'Q', b'START_REPLICATION SLOT feed LOGICAL 0/0\0')
            elif kind == b'd':
                subtype, position = struct.unpack_from('!cQ', body)
                if subtype == b'k' and (behaviour != 'slowAndSilent' or body[-1]):
                    report(position)
                elif b'INSERT' in body:
                    print(end='.', flush=True)
                    time.sleep(0.05)
                elif b'COMMIT' in body and behaviour == 'slow':
                    report(position)
        """#
}
