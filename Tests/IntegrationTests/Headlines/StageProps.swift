// What a stage needs to break a server at will: ways to the store that close, programs that wait, a disk that hangs.

import Glibc
import Synchronization
import TestSupport

/// Passes on what a member and the store say to each other, until it is closed.
final class StoreRelay: Sendable {
    let port: Int
    private let target: Int
    private let folder: String
    private let daemon = Mutex<Daemon?>(nil)

    init(to target: Int, in folder: String) throws {
        (port, self.target, self.folder) = (TestPorts.next(), target, folder)
        try open()
    }

    func open() throws {
        if daemon.withLock({ $0?.isRunning }) == true { return }
        let program = """
            import asyncio
            async def copy(reader, writer):
                try:
                    while data := await reader.read(65536):
                        writer.write(data)
                        await writer.drain()
                except OSError:
                    pass
                writer.close()
            async def serve(reader, writer):
                try:
                    there = await asyncio.open_connection('127.0.0.1', \(target))
                except OSError:
                    return writer.close()
                await asyncio.gather(copy(reader, there[1]), copy(there[0], writer))
            async def main():
                await (await asyncio.start_server(serve, '127.0.0.1', \(port))).serve_forever()
            asyncio.run(main())
            """
        let made = try Daemon(
            "way to the store", command: ["/usr/bin/python3", "-c", program, "\(folder)/"],
            logFile: "\(folder)/relay.log")
        daemon.withLock { $0 = made }
    }

    func close() async throws { try await daemon.withLock { $0 }?.end() }
}

/// PostgreSQL's programs, of which `postgres` waits while there is a file `slow` beside the data directory. The script before
/// promotions waits for `hold` to go, and fails while there is `refuse`.
enum SlowPrograms {
    static func make(in folder: String, lab: Lab) async throws -> String {
        let programs = "\(folder)/programs"
        try await Shell.check(
            """
            mkdir \(programs) && ln -s \(lab.postgresPrograms)/* \(programs)/ && rm \(programs)/postgres
            cat > \(programs)/postgres <<'SH'
            #!/bin/bash
            case " $* " in
            *" -C "* | *" --single "* | *" --boot "* | *" --check "*) ;;
            *" -D "*)
                for word; do [ "$last" = -D ] && data=$word; last=$word; done
                while [ -e "$data/../slow" ]; do sleep 0.1; done ;;
            esac
            exec \(lab.postgresPrograms)/postgres "$@"
            SH
            cat > \(programs)/wait-to-promote <<'SH'
            #!/bin/bash
            while [ -e \(programs)/hold ]; do sleep 0.1; done
            [ ! -e \(programs)/refuse ]
            SH
            chmod 755 \(programs) \(programs)/postgres \(programs)/wait-to-promote
            """)
        return programs
    }
}

/// A preloaded library that is controlled by files beside the data directory. While `hung` exists, WAL does not reach the
/// disk. While `throttled.PID` exists, each `send` of that process is delayed.
enum SlowIO {
    private static let source = """
        #define _GNU_SOURCE
        #include <dlfcn.h>
        #include <stdio.h>
        #include <string.h>
        #include <unistd.h>
        static void wait_for_disk(int fd) {
            char link[64], path[4096];
            snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
            ssize_t length = readlink(link, path, sizeof path - 1);
            path[length < 0 ? 0 : length] = 0;
            while (strstr(path, "/pg_wal/") && access("../hung", F_OK) == 0) usleep(20000);
        }
        ssize_t send(int fd, const void *data, size_t size, int flags) {
            static ssize_t (*real)(int, const void *, size_t, int);
            if (!real) real = dlsym(RTLD_NEXT, "send");
            char path[64];
            snprintf(path, sizeof path, "../throttled.%d", getpid());
            if (access(path, F_OK) == 0) usleep(200000);
            return real(fd, data, size, flags);
        }
        int fsync(int fd) {
            static int (*real)(int);
            if (!real) real = dlsym(RTLD_NEXT, "fsync");
            wait_for_disk(fd);
            return real(fd);
        }
        int fdatasync(int fd) {
            static int (*real)(int);
            if (!real) real = dlsym(RTLD_NEXT, "fdatasync");
            wait_for_disk(fd);
            return real(fd);
        }
        """

    static func library(in folder: String) async throws -> String {
        try await Shell.check(
            """
            cat > \(folder)/hung.c <<'C'
            \(source)
            C
            cc -shared -fPIC -o \(folder)/hung.so \(folder)/hung.c -ldl
            """)
        return "\(folder)/hung.so"
    }
}
