// The local cache of one kind of object, updated by lists, watches and this client's writes (DCS-160). Performs no I/O.

import PatroniClusterModel

/// The cached objects of one Kubernetes resource type. If an object arrives in several versions, the newer resource
/// version is kept, regardless of the order of arrival.
struct KubernetesCache: Sendable {
    private(set) var objects: [String: KubernetesObject] = [:]
    /// The resource version from which a watch resumes. Nil means that the objects must be listed first: either they
    /// have never been listed, or the API server has discarded the events since that version.
    private(set) var watchResumeVersion: KeyVersion?
    /// The resource version at which each object was deleted, by object name. This prevents a delayed response from
    /// adding a deleted object back to the cache.
    private var deletionVersionsByName: [String: KeyVersion] = [:]
    /// The number of changes to this cache so far. It serves as a logical clock, to detect objects that changed while a
    /// request was in progress.
    private(set) var changeCount = 0
    private var changeCountAtLastUpdateByName: [String: Int] = [:]

    var isPopulated: Bool { watchResumeVersion != nil }

    subscript(name: String) -> KubernetesObject? { objects[name] }

    /// Stores the object unless the cache has a newer version. Returns true if the cache changed.
    @discardableResult
    mutating func updateIfNewer(_ object: KubernetesObject) -> Bool {
        if let known = objects[object.name], !known.isOlder(than: object.version) { return false }
        if let end = deletionVersionsByName[object.name] {
            if object.isOlder(than: end) { return false }
            deletionVersionsByName[object.name] = nil
        }
        recordChange(object.name)
        objects[object.name] = object
        return true
    }

    /// Caches an object from the response to a read or write, and returns true if the cache changed. If the cached
    /// object changed while the request was in progress, the newer version is kept. Otherwise the response is accepted
    /// even with an older resource version, because that means that the API server's etcd was restored from a backup.
    mutating func applyResponse(_ object: KubernetesObject, changeCountAtRequest: Int) -> Bool {
        if changeCountAtLastUpdateByName[object.name, default: 0] > changeCountAtRequest {
            return updateIfNewer(object)
        }
        if objects[object.name]?.isSameState(as: object) == true { return false }
        deletionVersionsByName[object.name] = nil
        recordChange(object.name)
        objects[object.name] = object
        return true
    }

    /// Returns whether `object` is older than the version that was already cached when the request was sent. If so, the
    /// API server's etcd was restored from a backup.
    func indicatesEtcdRestore(_ object: KubernetesObject, changeCountAtRequest: Int) -> Bool {
        guard changeCountAtLastUpdateByName[object.name, default: 0] <= changeCountAtRequest,
            let known = objects[object.name]?.version ?? deletionVersionsByName[object.name]
        else { return false }
        return object.version.precedes(known)
    }

    /// Removes an object that was deleted at `version`, unless the cache has a newer version. Returns true if a cached
    /// object was removed.
    @discardableResult
    mutating func remove(_ name: String, at version: KeyVersion) -> Bool {
        if let known = objects[name], !known.isOlder(than: version), known.version != version { return false }
        recordChange(name)
        if deletionVersionsByName.count > 1000 { deletionVersionsByName = [:] }
        deletionVersionsByName[name] = version
        return objects.removeValue(forKey: name) != nil
    }

    /// Removes an object that a direct request reported as missing. The version of its deletion is unknown.
    mutating func evict(_ name: String) {
        recordChange(name)
        objects[name] = nil
    }

    /// Updates the cache from a list response. If an object changed in the cache while the request was in progress, the
    /// newer version is kept. All other objects are taken from the list. Returns true if the list contains a change
    /// that the watch missed.
    @discardableResult
    mutating func replace(with list: KubernetesList, changeCountAtRequest: Int) -> Bool {
        let fresh = Dictionary(list.objects.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var hasMissedChange = false
        for name in Set(objects.keys).union(fresh.keys) {
            let isUntouched = changeCountAtLastUpdateByName[name, default: 0] <= changeCountAtRequest
            if let object = fresh[name] {
                // Skip an object that was evicted after the list was requested. ``evict(_:)`` records no deletion
                // version to compare with.
                if !isUntouched, objects[name] == nil, deletionVersionsByName[name] == nil { continue }
                if applyResponse(object, changeCountAtRequest: changeCountAtRequest), isUntouched {
                    hasMissedChange = true
                }
            } else if isUntouched {
                evict(name)
                hasMissedChange = true
            } else {
                remove(name, at: list.version)
            }
        }
        watchResumeVersion = list.version
        deletionVersionsByName = deletionVersionsByName.filter {
            changeCountAtLastUpdateByName[$0.key, default: 0] > changeCountAtRequest
        }
        return hasMissedChange
    }

    /// Records that the watch has reached `version`.
    mutating func recordWatchProgress(to version: KeyVersion) { self.watchResumeVersion = version }

    /// Records that the API server's event history no longer includes the cached resource version, so the objects must
    /// be listed again.
    mutating func markWatchHistoryLost() { watchResumeVersion = nil }

    private mutating func recordChange(_ name: String) {
        changeCount += 1
        changeCountAtLastUpdateByName[name] = changeCount
    }
}
