// Writes keys by reading the affected nodes and then sending one transaction that succeeds only if they are unchanged.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// The nodes returned by one read.
private struct NodesSeen: Sendable {
    var revision: Int64
    /// The nodes by path. Nodes that do not exist are omitted.
    var nodes: [String: ZooKeeperAnswer]
}

extension ZooKeeperServer {
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(StoreFailure) -> KeyWritten {
        var wasRepeated = false
        while true {
            let seen =
                write.operations == [.deleteAll]
                ? try await lookBelow(folder, isUrgent, deadline) : try await look(at: write, isUrgent, deadline)
            let found = seen.nodes[path(write.key)].flatMap(FoundKey.init)
            guard write.condition.holds(for: found?.stored) else { return .refused(found, wasRepeated: wasRepeated) }
            let changes = changes(write, seen)
            if changes.isEmpty { return .done(revision: seen.revision, hasChanged: false) }
            if seen.nodes[folder] == nil {
                try await makeFolder(isUrgent, deadline)
                continue
            }
            let answer = try await gateway.ask(
                [.change(changes)], in: write.session, isUrgent: isUrgent, by: deadline)
            guard let result = answer.value?.first else { return .sessionLost }
            wasRepeated = wasRepeated || answer.wasRepeated
            if result.error == 0 { return .done(revision: result.revision, hasChanged: true) }
            // Another client wrote first, so read the nodes again and retry.
        }
    }

    private func path(_ key: String) -> String { key.isEmpty ? folder : "\(folder)/\(key)" }

    // MARK: Reading

    private func look(at write: KeyWrite, _ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) -> NodesSeen
    {
        let keys = Set(write.operations.compactMap(\.key) + [write.key]).map(path)
        // The directory is read before the key, so that a key created in between counts as a change (see
        // `preconditions`).
        let folders = Set([folder] + keys.flatMap(foldersAbove)).sorted()
        let paths = folders + keys
        let answers = try await ask(
            folders.map { .state($0) } + keys.map { .value($0) }, isUrgent: isUrgent, by: deadline)
        return NodesSeen(revision: answers[0].revision, nodes: Self.existing(paths, answers))
    }

    private func lookBelow(_ top: String, _ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) -> NodesSeen
    {
        var seen = NodesSeen(revision: 0, nodes: [:])
        var next = [top]
        while !next.isEmpty {
            let answers = try await ask(next.map { .children($0) }, isUrgent: isUrgent, by: deadline)
            seen.revision = answers[0].revision
            seen.nodes.merge(Self.existing(next, answers)) { $1 }
            next = zip(next, answers).flatMap { path, answer in answer.children.map { "\(path)/\($0)" } }
        }
        return seen
    }

    private static func existing(_ paths: [String], _ answers: [ZooKeeperAnswer]) -> [String: ZooKeeperAnswer] {
        Dictionary(zip(paths, answers).filter { $1.state != nil }, uniquingKeysWith: { $1 })
    }

    /// Returns the directories between the cluster directory and `path`, such as `/service/demo/members`. The client
    /// might have no permissions above the cluster directory.
    private func foldersAbove(_ path: String) -> [String] {
        path.indices.dropFirst(folder.count + 1).filter { path[$0] == "/" }.map { String(path[..<$0]) }
    }

    /// Creates the cluster directory. A parent directory is created only if it is missing.
    private func makeFolder(_ isUrgent: Bool, _ deadline: Moment) async throws(StoreFailure) {
        var missing = [folder]
        while let path = missing.last {
            let change = ZooKeeperRequest.change([.create(path, "", isEphemeral: false)])
            let answer = try await ask([change], isUrgent: isUrgent, by: deadline)[0]
            // The directory was created or already exists.
            guard answer.error == ZooKeeperError.noNode.rawValue else {
                missing.removeLast()
                continue
            }
            guard let slash = path.lastIndex(of: "/"), slash > path.startIndex else {
                throw StoreFailure(.denied, "zookeeper: \(path) can't be made: is there a root for this user?")
            }
            missing.append(String(path[..<slash]))
        }
    }

    // MARK: Transactions

    private func changes(_ write: KeyWrite, _ seen: NodesSeen) -> [ZooKeeperChange] {
        if write.operations == [.deleteAll] {
            // ZooKeeper deletes a node only after its children.
            return seen.nodes.keys.sorted(by: >).map { .delete($0, version: ZooKeeperChange.anyVersion) }
        }
        let isConditional = write.condition != .always
        func version(_ node: ZooKeeperAnswer) -> Int32 {
            isConditional ? node.state?.version ?? 0 : ZooKeeperChange.anyVersion
        }
        var changes = isConditional ? proof(write, seen) : []
        let written = write.operations.compactMap { if case .put(let key, _, _) = $0 { path(key) } else { nil } }
        for folder in Set(written.flatMap(foldersAbove)).sorted() where seen.nodes[folder] == nil {
            changes.append(.create(folder, "", isEphemeral: false))
        }
        for operation in write.operations {
            switch operation {
            case .put(let key, let value, let session):
                let create = ZooKeeperChange.create(path(key), value, isEphemeral: session != nil)
                guard let node = seen.nodes[path(key)] else {
                    changes.append(create)
                    continue
                }
                if FoundKey(node)?.stored.session == session, !MemberNews.isNews(key, node.value, value) {
                    changes.append(.set(path(key), value, version: version(node)))
                } else {
                    changes += [.delete(path(key), version: version(node)), create]
                }
            case .delete(let key):
                if let node = seen.nodes[path(key)] { changes.append(.delete(path(key), version: version(node))) }
            case .deleteAll: break
            }
        }
        return changes
    }

    /// Returns operations that make the transaction fail if the conditional key is not the node that was read.
    ///
    /// The version alone is not sufficient, because every node starts with the same version. Between the read and the
    /// transaction, the leader key might expire with its session and another member might re-create it. Replacing that
    /// key would cause split-brain. In that case one more node has been created in the directory, and the server
    /// numbers sequential nodes by that count. The transaction therefore creates a sequential node and deletes it by
    /// the expected number, which fails if the number differs.
    private func proof(_ write: KeyWrite, _ seen: NodesSeen) -> [ZooKeeperChange] {
        guard let state = seen.nodes[path(write.key)]?.state else { return [] }
        let check = ZooKeeperChange.check(path(write.key), version: state.version)
        guard state.owner != 0, let creations = seen.nodes[folder]?.state?.creations else { return [check] }
        let turn = "\(folder)/turn-"
        return [
            .createNumbered(turn), .delete(turn + Int(creations).padded(10), version: ZooKeeperChange.anyVersion),
            check,
        ]
    }
}

/// Patroni watches the list of members but not their values. A member therefore re-creates its key when the value
/// changes in a way that the leader must notice (DCS-135).
enum MemberNews {
    private static let names = ["state", "tags", "version", "checkpoint_after_promote"]

    static func isNews(_ key: String, _ before: String, _ after: String) -> Bool {
        guard key.hasPrefix(ClusterKey.members), let before = try? JSON.parse(before),
            let after = try? JSON.parse(after)
        else { return false }
        return names.contains { before[$0] != after[$0] }
    }
}

extension KeyWrite {
    /// The session to which a written key is to be attached.
    fileprivate var session: String? {
        for case .put(_, _, let session?) in operations { return session }
        return nil
    }
}
