// Writes keys by reading the affected nodes and then sending one transaction that succeeds only if they are unchanged.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport

/// The nodes returned by one read.
private struct ZooKeeperNodeSnapshot: Sendable {
    var revision: Int64
    /// The nodes by path. Nodes that do not exist are omitted.
    var nodes: [String: ZooKeeperResponse]
}

extension ZooKeeperServer {
    func write(_ write: KeyWrite, isUrgent: Bool, by deadline: Moment) async throws(DCSError) -> KeyWriteResult {
        var wasRepeated = false
        while true {
            let seen =
                write.operations == [.deleteAll]
                ? try await readSubtree(clusterNodePath, isUrgent, deadline)
                : try await readNodes(for: write, isUrgent, deadline)
            let found = seen.nodes[path(write.conditionKey)].flatMap(ExistingKey.init)
            guard write.condition.holds(for: found?.stored) else {
                return .conditionFailed(found, wasRepeated: wasRepeated)
            }
            let changes = transactionChanges(for: write, given: seen)
            if changes.isEmpty { return .applied(revision: seen.revision, hasChanged: false) }
            if seen.nodes[clusterNodePath] == nil {
                try await makeDirectory(isUrgent, deadline)
                continue
            }
            let response = try await gateway.send(
                [.transaction(changes)], in: write.session, isUrgent: isUrgent, by: deadline)
            guard let result = response.value?.first else { return .sessionLost }
            wasRepeated = wasRepeated || response.wasRepeated
            if result.errorCode == 0 { return .applied(revision: result.revision, hasChanged: true) }
            // Another client wrote first, so read the nodes again and retry.
        }
    }

    private func path(_ key: String) -> String { key.isEmpty ? clusterNodePath : "\(clusterNodePath)/\(key)" }

    // MARK: Reading

    private func readNodes(for write: KeyWrite, _ isUrgent: Bool, _ deadline: Moment) async throws(DCSError)
        -> ZooKeeperNodeSnapshot
    {
        let keys = Set(write.operations.compactMap(\.key) + [write.conditionKey]).map(path)
        // Read the directories before the keys, so that the transaction fails if a key is created between the two reads
        // (see `preconditions`).
        let directories = Set([clusterNodePath] + keys.flatMap(intermediateDirectories)).sorted()
        let paths = directories + keys
        let responses = try await send(
            directories.map { .getMetadata($0) } + keys.map { .getValue($0) }, isUrgent: isUrgent, by: deadline)
        return ZooKeeperNodeSnapshot(
            revision: responses[0].revision, nodes: Self.existingNodesByPath(paths: paths, responses: responses))
    }

    private func readSubtree(_ top: String, _ isUrgent: Bool, _ deadline: Moment) async throws(DCSError)
        -> ZooKeeperNodeSnapshot
    {
        var seen = ZooKeeperNodeSnapshot(revision: 0, nodes: [:])
        var next = [top]
        while !next.isEmpty {
            let responses = try await send(next.map { .getChildren($0) }, isUrgent: isUrgent, by: deadline)
            seen.revision = responses[0].revision
            seen.nodes.merge(Self.existingNodesByPath(paths: next, responses: responses)) { $1 }
            next = zip(next, responses).flatMap { path, response in response.children.map { "\(path)/\($0)" } }
        }
        return seen
    }

    private static func existingNodesByPath(paths: [String], responses: [ZooKeeperResponse]) -> [String:
        ZooKeeperResponse]
    {
        Dictionary(zip(paths, responses).filter { $1.nodeMetadata != nil }, uniquingKeysWith: { $1 })
    }

    /// Returns the directories between the cluster directory and `path`, such as `/service/demo/members`. Directories
    /// above the cluster directory are omitted, because the client might not be permitted to access them.
    private func intermediateDirectories(to path: String) -> [String] {
        path.indices.dropFirst(clusterNodePath.count + 1).filter { path[$0] == "/" }.map { String(path[..<$0]) }
    }

    /// Creates the cluster directory. A parent directory is created only if it is missing.
    private func makeDirectory(_ isUrgent: Bool, _ deadline: Moment) async throws(DCSError) {
        var missing = [clusterNodePath]
        while let path = missing.last {
            let change = ZooKeeperRequest.transaction([.create(path, "", isEphemeral: false)])
            let response = try await send([change], isUrgent: isUrgent, by: deadline)[0]
            // The directory was created or already exists.
            guard response.errorCode == ZooKeeperError.noNode.rawValue else {
                missing.removeLast()
                continue
            }
            guard let slash = path.lastIndex(of: "/"), slash > path.startIndex else {
                throw DCSError(
                    .denied, "zookeeper: could not create znode \"\(path)\" (check that the chroot path exists)")
            }
            missing.append(String(path[..<slash]))
        }
    }

    // MARK: Transactions

    private func transactionChanges(for write: KeyWrite, given seen: ZooKeeperNodeSnapshot) -> [ZooKeeperChange] {
        if write.operations == [.deleteAll] {
            // ZooKeeper deletes a node only after its children.
            return seen.nodes.keys.sorted(by: >).map { .delete($0, version: ZooKeeperChange.anyVersion) }
        }
        let isConditional = write.condition != .always
        func version(_ node: ZooKeeperResponse) -> Int32 {
            isConditional ? node.nodeMetadata?.version ?? 0 : ZooKeeperChange.anyVersion
        }
        var changes = isConditional ? preconditions(write, seen) : []
        let written = write.operations.compactMap { if case .put(let key, _, _) = $0 { path(key) } else { nil } }
        for directory in Set(written.flatMap(intermediateDirectories)).sorted() where seen.nodes[directory] == nil {
            changes.append(.create(directory, "", isEphemeral: false))
        }
        for operation in write.operations {
            switch operation {
            case .put(let key, let value, let session):
                let create = ZooKeeperChange.create(path(key), value, isEphemeral: session != nil)
                guard let node = seen.nodes[path(key)] else {
                    changes.append(create)
                    continue
                }
                if ExistingKey(node)?.stored.session == session,
                    !MemberKeyChange.requiresRecreation(key: key, oldValue: node.value, newValue: value)
                {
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

    /// Returns operations that make the transaction fail unless the key with the condition is still the same node that
    /// was read.
    ///
    /// The node version alone is not sufficient, because every new node starts with the same version. Between the read
    /// and the transaction, the leader key might expire with its session and another member might re-create it.
    /// Replacing that key would cause split-brain.
    ///
    /// A re-creation increases the count of nodes ever created in the directory, and ZooKeeper numbers sequential nodes
    /// by that count. The transaction therefore creates a sequential node and deletes it by the expected number, which
    /// fails if the count has changed.
    private func preconditions(_ write: KeyWrite, _ seen: ZooKeeperNodeSnapshot) -> [ZooKeeperChange] {
        guard let state = seen.nodes[path(write.conditionKey)]?.nodeMetadata else { return [] }
        let check = ZooKeeperChange.checkVersion(path(write.conditionKey), version: state.version)
        guard state.ephemeralOwner != 0, let creations = seen.nodes[clusterNodePath]?.nodeMetadata?.childCreationCount
        else {
            return [check]
        }
        let markerPrefix = "\(clusterNodePath)/turn-"
        return [
            .createSequential(markerPrefix),
            .delete(markerPrefix + Int(creations).zeroPadded(10), version: ZooKeeperChange.anyVersion),
            check,
        ]
    }
}

/// Decides when a member must delete and re-create its key instead of updating it. A leader that runs Patroni watches
/// only the list of member keys, so it is not notified of a changed value (DCS-135).
enum MemberKeyChange {
    private static let significantFields = ["state", "tags", "version", "checkpoint_after_promote"]

    static func requiresRecreation(key: String, oldValue before: String, newValue after: String) -> Bool {
        guard key.hasPrefix(ClusterKey.members), let before = try? JSON.parse(before),
            let after = try? JSON.parse(after)
        else { return false }
        return significantFields.contains { before[$0] != after[$0] }
    }
}

extension KeyWrite {
    /// The session to which a written key is to be attached.
    fileprivate var session: String? {
        for case .put(_, _, let session?) in operations { return session }
        return nil
    }
}
