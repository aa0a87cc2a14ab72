// The local copy of one kind of object, fed by lists, watches and our own writes (DCS-160). Pure.

import PatroniCore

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

    /// Takes over the answer to a request that was sent when ``touches`` was `since`. If the object has not changed here
    /// meanwhile, even an older version counts: the server's own store was restored from a backup. True when it was news.
    mutating func confirm(_ object: KubernetesObject, since: Int) -> Bool {
        if touched[object.name, default: 0] > since { return set(object) }
        if objects[object.name]?.version == object.version { return false }
        removed[object.name] = nil
        touch(object.name)
        objects[object.name] = object
        return true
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

    /// Takes over a list that was requested when ``touches`` was `since`. Objects that changed here meanwhile are newer and
    /// stay. True when the list showed a change that no event had reported.
    @discardableResult
    mutating func replace(with list: KubernetesList, since: Int) -> Bool {
        let fresh = Dictionary(list.objects.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        var hasNews = false
        for name in Set(objects.keys).union(fresh.keys) {
            if touched[name, default: 0] > since { continue }
            if objects[name]?.version != fresh[name]?.version { hasNews = true }
            objects[name] = fresh[name]
        }
        version = list.version
        removed = [:]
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
