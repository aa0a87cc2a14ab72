// The local copy of one kind of object, fed by lists, watches and our own writes (DCS-160). Pure.

import PatroniClusterModel

/// Objects of one resource. The newer resource version wins, in whatever order they arrive.
struct KubernetesCache: Sendable {
    private(set) var objects: [String: KubernetesObject] = [:]
    /// The version from which a watch goes on; nil before the first list, and when history was lost.
    private(set) var version: KeyVersion?
    /// Versions at which objects were removed, so that a late answer doesn't bring them back.
    private var removed: [String: KeyVersion] = [:]
    /// Counts changes; `touched` has the count of each object's last one.
    private(set) var touches = 0
    private var touched: [String: Int] = [:]

    var isFilled: Bool { version != nil }

    subscript(name: String) -> KubernetesObject? { objects[name] }

    /// True when the object was news.
    @discardableResult
    mutating func set(_ object: KubernetesObject) -> Bool {
        if let known = objects[object.name], !known.isOlder(than: object.version) { return false }
        if let end = removed[object.name] {
            if object.isOlder(than: end) { return false }
            removed[object.name] = nil
        }
        touch(object.name)
        objects[object.name] = object
        return true
    }

    /// Takes over the response to a read or write that was sent when ``touches`` was `since`. If the object has not changed here
    /// meanwhile, even an older version applies: the server's etcd was restored from a backup. True when it was news.
    mutating func confirm(_ object: KubernetesObject, since: Int) -> Bool {
        if touched[object.name, default: 0] > since { return set(object) }
        if objects[object.name]?.isSameState(as: object) == true { return false }
        removed[object.name] = nil
        touch(object.name)
        objects[object.name] = object
        return true
    }

    /// Whether such a response is older than what the server had returned before the request was sent.
    func isRollback(_ object: KubernetesObject, since: Int) -> Bool {
        guard touched[object.name, default: 0] <= since,
            let known = objects[object.name]?.version ?? removed[object.name]
        else { return false }
        return object.version.precedes(known)
    }

    /// True when the object was there.
    @discardableResult
    mutating func remove(_ name: String, at version: KeyVersion) -> Bool {
        if let known = objects[name], !known.isOlder(than: version), known.version != version { return false }
        touch(name)
        if removed.count > 1000 { removed = [:] }
        removed[name] = version
        return objects.removeValue(forKey: name) != nil
    }

    /// A direct request showed that the object does not exist; the version of its removal is unknown.
    mutating func forget(_ name: String) {
        touch(name)
        objects[name] = nil
    }

    /// Takes over a list that was requested when ``touches`` was `since`. For objects that changed here meanwhile the newer
    /// version wins, and for all others the list does. True when the list showed a change that no event had reported.
    @discardableResult
    mutating func replace(with list: KubernetesList, since: Int) -> Bool {
        let fresh = Dictionary(list.objects.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var hasNews = false
        for name in Set(objects.keys).union(fresh.keys) {
            let isUntouched = touched[name, default: 0] <= since
            if let object = fresh[name] {
                // ``forget(_:)`` records no version to compare with.
                if !isUntouched, objects[name] == nil, removed[name] == nil { continue }
                if confirm(object, since: since), isUntouched { hasNews = true }
            } else if isUntouched {
                forget(name)
                hasNews = true
            } else {
                remove(name, at: list.version)
            }
        }
        version = list.version
        removed = removed.filter { touched[$0.key, default: 0] > since }
        return hasNews
    }

    /// The watch has reached this version.
    mutating func advance(to version: KeyVersion) { self.version = version }

    /// The server's history no longer reaches back to our version: a new list is needed.
    mutating func loseHistory() { version = nil }

    private mutating func touch(_ name: String) {
        touches += 1
        touched[name] = touches
    }
}
