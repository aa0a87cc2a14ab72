// Stores the table definitions next to preserved diverged WAL, so that the WAL can be decoded after a rewind.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Reads and writes table definitions in `catalog.json` and in the legacy file `tables.json`. The legacy format does
/// not record whether a definition was valid when the timelines diverged, so changes to such tables are output only as
/// SQL comments. All methods block.
struct CatalogSnapshotFiles: Sendable {
    static let catalogFile = "catalog.json"
    private static let legacyFile = "tables.json"
    private static let sizeLimit = 64 << 20

    private(set) var catalog: CatalogSnapshot

    init(_ catalog: CatalogSnapshot) { self.catalog = catalog }

    init(in directory: FilePath) throws {
        func read(_ name: String) throws -> JSON? {
            guard FileReading.exists(directory.appending(name)) else { return nil }
            return try JSON.parse(try FileReading.bytes(directory.appending(name), limit: Self.sizeLimit))
        }
        catalog = try read(Self.catalogFile)?.decoded(CatalogSnapshot.self) ?? CatalogSnapshot()
        for table in (try? read(Self.legacyFile))?["files"]?.array ?? [] { addLegacyTableDefinition(table) }
    }

    /// - Parameter keepsLegacy: Whether an existing `tables.json` is left unchanged.
    func write(in directory: FilePath, keepsLegacy: Bool = false) throws(FileError) {
        if !keepsLegacy { try AtomicFile.write(directory.appending(Self.legacyFile), legacyTablesJSON.text() + "\n") }
        let json = (try? JSON(encoding: catalog)) ?? .null
        try AtomicFile.write(directory.appending(Self.catalogFile), json.text() + "\n")
    }

    private mutating func addLegacyTableDefinition(_ table: JSON) {
        func number(_ json: JSON, _ key: String) -> UInt32 { json[key]?.int.flatMap { UInt32(exactly: $0) } ?? 0 }
        let (oid, file) = (number(table, "database_number"), number(table, "file"))
        let index = catalog.databases.firstIndex { $0.oid == oid } ?? catalog.databases.count
        if index == catalog.databases.count {
            catalog.databases.append(.init(oid: oid, name: table["database"]?.string ?? "", encoding: "UTF8"))
        }
        guard let columns = table["columns"]?.array, !columns.isEmpty,
            !catalog.databases[index].relations.contains(where: { $0.fileNumber == file || $0.oid == file })
        else { return }
        var relation = CatalogSnapshot.Relation(
            oid: file, name: table["name"]?.string ?? "", tablespace: number(table, "tablespace"), fileNumber: file)
        for item in columns {
            var type = CatalogSnapshot.DataType(
                oid: number(item, "number"), name: item["type"]?.string ?? "", length: Int(item["length"]?.int ?? 0),
                alignment: Int(item["alignment"]?.int ?? 0))
            type.enumLabels = (item["labels"]?.object?.pairs ?? []).map {
                .init(oid: UInt32($0.key) ?? 0, text: $0.value.string ?? "")
            }
            if !type.enumLabels.isEmpty { type.kind = .enumeration }
            var column = CatalogSnapshot.Column(
                name: item["name"]?.string ?? "", typeOID: type.oid, length: type.length, alignment: type.alignment)
            (column.isDropped, column.isGenerated) = (item["dropped"] == true, item["generated"] == true)
            (column.isIdentityAlways, column.isKey) = (item["always_given"] == true, item["key"] == true)
            relation.columns.append(column)
            catalog.databases[index].types.append(type)
        }
        relation.keyIsReplicaIdentity = true
        catalog.databases[index].relations.append(relation)
    }

    private var legacyTablesJSON: JSONObject {
        func number(_ value: some BinaryInteger) -> JSON { .int(Int64(value)) }
        let tables = catalog.databases.flatMap { database in
            database.relations.filter { !$0.columns.isEmpty }.map { relation -> JSON in
                let columns = relation.columns.map { column -> JSON in
                    let type = database.valueType(column.typeOID)?.definition
                    return [
                        "name": .string(column.name), "type": .string(type?.name ?? ""),
                        "number": number(type?.oid ?? 0), "length": number(column.length),
                        "alignment": number(column.alignment), "dropped": .bool(column.isDropped),
                        "generated": .bool(column.isGenerated), "always_given": .bool(column.isIdentityAlways),
                        "key": .bool(column.isKey && relation.keyIsReplicaIdentity),
                        "labels": .object(JSONObject((type?.enumLabels ?? []).map { ("\($0.oid)", .string($0.text)) })),
                    ]
                }
                return [
                    "name": .string(relation.name), "database": .string(database.name), "columns": .array(columns),
                    "tablespace": number(relation.tablespace), "database_number": number(database.oid),
                    "file": number(relation.fileNumber), "number": number(relation.oid),
                ]
            }
        }
        return ["files": .array(tables), "tables": .array(tables)]
    }
}
