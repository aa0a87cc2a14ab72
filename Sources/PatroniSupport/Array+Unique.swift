// Removes duplicates from an array and preserves the order.

extension Array where Element: Hashable {
    /// The elements without duplicates. The first occurrence of each is kept.
    package var unique: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}
