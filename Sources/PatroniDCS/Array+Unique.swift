// Lists without duplicates, where the order matters.

extension Array where Element: Hashable {
    /// The first of equal elements stays.
    var unique: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}
