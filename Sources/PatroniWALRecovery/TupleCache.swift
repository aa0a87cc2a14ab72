// Caches recently written row versions, because an update or delete often identifies the old row only by its position.

import PatroniWAL

/// A cache of row versions, keyed by their position in a relation file. The tuple at a position changes only through a
/// heap record for that position, so the cache is correct as long as it receives every heap record of a file, in order.
/// Evicting a page is always safe.
struct TupleCache {
    private struct PageID: Hashable {
        var file: RelationFile
        var block: UInt32
    }

    private struct Page {
        var image: [UInt8] = []
        /// The versions that were written after the image. A nil value means that the contents are unknown.
        var tuples: [Int: HeapTuple?] = [:]
        var size = 200
    }

    /// The size limit of `recentPages` in bytes. At this limit, `olderPages` is evicted and `recentPages` takes its
    /// place.
    private static let evictionThresholdBytes = 8 << 20

    private var recentPages: [PageID: Page] = [:]
    private var olderPages: [PageID: Page] = [:]
    private var recentSize = 0

    subscript(id: TupleID) -> HeapTuple? {
        let key = PageID(file: id.file, block: id.block)
        guard let page = recentPages[key] ?? olderPages[key] else { return nil }
        return page.tuples[id.offset] ?? HeapTuple(page: page.image, number: id.offset)
    }

    /// Replaces the cached contents of a page with a full-page image.
    ///
    /// - Parameter image: The page image, or nil if the page was replaced with unknown contents.
    mutating func store(image: [UInt8]?, of block: WALRecord.Block) {
        let key = PageID(file: block.relation, block: block.number)
        _ = remove(key)
        if let image { insert(Page(image: image, size: image.count + 200), at: key) }
    }

    mutating func store(_ tuple: HeapTuple?, at id: TupleID) {
        let key = PageID(file: id.file, block: id.block)
        var page = remove(key) ?? Page()
        func size(_ tuple: HeapTuple?) -> Int { (tuple?.nullBitmapAndData.count ?? 0) + 128 }
        page.size += size(tuple) - (page.tuples.updateValue(tuple, forKey: id.offset).map(size) ?? 0)
        insert(page, at: key)
    }

    private mutating func remove(_ key: PageID) -> Page? {
        guard let page = recentPages.removeValue(forKey: key) else { return olderPages.removeValue(forKey: key) }
        recentSize -= page.size
        return page
    }

    private mutating func insert(_ page: Page, at key: PageID) {
        if recentSize > Self.evictionThresholdBytes { (olderPages, recentPages, recentSize) = (recentPages, [:], 0) }
        recentPages[key] = page
        recentSize += page.size
    }
}
