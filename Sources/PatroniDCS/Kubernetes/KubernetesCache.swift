// The local cache of one kind of object, updated by lists, watches and this client's writes (DCS-160). Performs no I/O.

import PatroniClusterModel

/// The objects of one resource. The newer resource version wins, regardless of the order of arrival.
struct KubernetesCache: Sendable {
    private(set) var objects: [String: KubernetesObject] = [:]
    /// The version from which a watch resumes. It is nil before the first list and after the history was lost.
    private(set) var version: KeyVersion?
    /// The versions at which objects were deleted, so that a late response does not restore them.
    private var deletionVersions: [String: KeyVersion] = [:]
    /// The number of changes so far. `lastChangeByName` has its value at the last change of each object.
    private(set) var changeCount = 0
    private var lastChangeByName: [String: Int] = [:]

    var isPopulated: Bool { version != nil }

    subscript(name: String) -> KubernetesObject? { objects[name] }

    /// Returns true if the object changed the cache.
    @discardableResult
    mutating func set(_ object: KubernetesObject) -> Bool {
        if let known = objects[object.name], !known.isOlder(than: object.version) { return false }
        if let end = deletionVersions[object.name] {
            if object.isOlder(than: end) { return false }
            deletionVersions[object.name] = nil
        }
        recordChange(object.name)
        objects[object.name] = object
        return true
    }

    /// Applies the response to a read or write that was sent when ``changeCount`` was `since`. If the cached object has
    /// not changed since then, even an older version is applied, because the API server's etcd was restored from a
    /// backup. Returns true if the cache changed.
    mutating func applyResponse(_ object: KubernetesObject, since: Int) -> Bool {
        if lastChangeByName[object.name, default: 0] > since { return set(object) }
        if objects[object.name]?.isSameState(as: object) == true { return false }
        deletionVersions[object.name] = nil
        recordChange(object.name)
        objects[object.name] = object
        return true
    }

    /// Returns whether such a response is older than what the server had returned before the request was sent.
    func isRollback(_ object: KubernetesObject, since: Int) -> Bool {
        guard lastChangeByName[object.name, default: 0] <= since,
            let known = objects[object.name]?.version ?? deletionVersions[object.name]
        else { return false }
        return object.version.precedes(known)
    }

    /// Returns true if the object was cached.
    @discardableResult
    mutating func remove(_ name: String, at version: KeyVersion) -> Bool {
        if let known = objects[name], !known.isOlder(than: version), known.version != version { return false }
        recordChange(name)
        if deletionVersions.count > 1000 { deletionVersions = [:] }
        deletionVersions[name] = version
        return objects.removeValue(forKey: name) != nil
    }

    /// Removes an object that a direct request reported as missing. The version of its deletion is unknown.
    mutating func evict(_ name: String) {
        recordChange(name)
        objects[name] = nil
    }

    /// Applies a list that was requested when ``changeCount`` was `since`. For objects that changed in the cache since
    /// then, the newer version wins. For all others, the list wins. Returns true if the list revealed a change that no
    /// event had reported.
    @discardableResult
    mutating func replace(with list: KubernetesList, since: Int) -> Bool {
        let fresh = Dictionary(list.objects.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var hasMissedChange = false
        for name in Set(objects.keys).union(fresh.keys) {
            let isUntouched = lastChangeByName[name, default: 0] <= since
            if let object = fresh[name] {
                // ``evict(_:)`` records no version to compare with.
                if !isUntouched, objects[name] == nil, deletionVersions[name] == nil { continue }
                if applyResponse(object, since: since), isUntouched { hasMissedChange = true }
            } else if isUntouched {
                evict(name)
                hasMissedChange = true
            } else {
                remove(name, at: list.version)
            }
        }
        version = list.version
        deletionVersions = deletionVersions.filter { lastChangeByName[$0.key, default: 0] > since }
        return hasMissedChange
    }

    /// Records that the watch has reached `version`.
    mutating func advance(to version: KeyVersion) { self.version = version }

    /// Records that the server's history no longer includes the cached version, so a new list is required.
    mutating func markHistoryLost() { version = nil }

    private mutating func recordChange(_ name: String) {
        changeCount += 1
        lastChangeByName[name] = changeCount
    }
}
