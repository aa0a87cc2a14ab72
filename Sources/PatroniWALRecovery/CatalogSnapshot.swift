// The part of the system catalogs that is needed to decode diverged WAL. It is stored together with the preserved WAL.

/// Definitions of databases, relations and types. The names of relations, columns and types are already quoted by
/// PostgreSQL.
package struct CatalogSnapshot: Sendable, Hashable, Codable {
    package struct Database: Sendable, Hashable, Codable {
        package var oid: UInt32
        package var name: String
        package var encoding: String
        /// For a single-byte encoding, the character for each byte from 128 to 255. The string is empty if a byte has
        /// no character.
        package var nonASCIICharacters: [String]?
        /// The `relfilenode` of `pg_class` itself. Each relation's `pgClassRowBlock` and `pgClassRowOffset` point into
        /// this file.
        package var pgClassFileNumber: UInt32 = 0
        /// The name of one unlogged table in the database, as an example for a warning, or nil if there is none.
        package var exampleUnloggedTable: String?
        package var relations: [Relation] = []
        package var types: [DataType] = []

        private enum CodingKeys: String, CodingKey {
            case oid, name, encoding, nonASCIICharacters = "characters", pgClassFileNumber = "classFile",
                exampleUnloggedTable = "unloggedTable", relations, types
        }

        package init(oid: UInt32, name: String, encoding: String) {
            (self.oid, self.name, self.encoding) = (oid, name, encoding)
        }
    }

    package struct Relation: Sendable, Hashable, Codable {
        package var oid: UInt32
        package var name: String
        /// The value of `pg_class.relkind`.
        package var relkind = "r"
        package var tablespace: UInt32
        package var fileNumber: UInt32
        /// The block number of the relation's row in `pg_class`. Together with `pgClassRowOffset`, it forms the row's
        /// `ctid`.
        package var pgClassRowBlock: UInt32 = 0
        package var pgClassRowOffset = 0
        /// Whether the relation's definition is known to be unchanged since the timelines diverged. This is true if
        /// none of its catalog rows has been modified since then.
        package var isUnchangedSinceDivergence = false
        package var isHeap = true
        /// The OID of the root of the relation's partition tree, or the relation's own OID if it is not a partition.
        package var partitionRootOID: UInt32
        /// The OIDs of the tables that a foreign key connects with this table, in either direction. A partition is
        /// represented by the root of its partition tree.
        package var foreignKeyLinkedTableOIDs: [UInt32] = []
        /// Whether a foreign key refers to the table or to its partition tree.
        package var isReferencedByForeignKey = false
        package var hasChildren = false
        /// Whether a trigger or rule fires even if `session_replication_role` is `replica`.
        package var hasReplicaTriggerOrRule = false
        /// Whether the key columns are those of the replica identity index.
        package var keyIsReplicaIdentity = false
        /// Whether the relation is a sequence with a negative increment.
        package var isDescendingSequence = false
        package var columns: [Column] = []

        private enum CodingKeys: String, CodingKey {
            case oid, name, relkind = "kind", tablespace, fileNumber = "file", pgClassRowBlock = "block",
                pgClassRowOffset = "offset", isUnchangedSinceDivergence = "isUnchanged", isHeap, partitionRootOID =
                "root", foreignKeyLinkedTableOIDs = "linkedRoots", isReferencedByForeignKey = "isReferenced"
            case hasChildren, hasReplicaTriggerOrRule = "firesOnReplica", keyIsReplicaIdentity = "keyIsIdentity",
                isDescendingSequence = "isDescending", columns
        }

        package init(oid: UInt32, name: String, tablespace: UInt32, fileNumber: UInt32) {
            (self.oid, self.partitionRootOID, self.name, self.tablespace, self.fileNumber) = (
                oid, oid, name, tablespace, fileNumber
            )
        }

        /// Whether the relation is a system catalog. initdb assigns the OIDs below `FirstNormalObjectId`.
        var isCatalog: Bool { oid < 16384 }
    }

    package struct Column: Sendable, Hashable, Codable {
        package var name: String
        package var typeOID: UInt32
        /// The length in bytes, or -1 for a variable-length type.
        package var length: Int
        package var alignment: Int
        package var isDropped = false
        package var isGenerated = false
        package var isIdentityAlways = false
        /// Whether the column is part of the replica identity index or, if there is none, of a non-deferrable primary
        /// key.
        package var isKey = false
        /// The value, as text, for rows that were written before the column was added.
        package var missingValue: String?

        private enum CodingKeys: String, CodingKey {
            case name, typeOID = "type", length, alignment, isDropped, isGenerated, isIdentityAlways, isKey,
                missingValue
        }

        package init(name: String, typeOID: UInt32, length: Int, alignment: Int) {
            (self.name, self.typeOID, self.length, self.alignment) = (name, typeOID, length, alignment)
        }
    }

    package struct DataType: Sendable, Hashable, Codable {
        package enum Kind: String, Sendable, Codable {
            /// The case `text` covers every type that uses the output function of PostgreSQL's `text` type, such as
            /// `citext`.
            case base, text, domain, enumeration, array, range, multirange
        }

        package struct EnumLabel: Sendable, Hashable, Codable {
            package var oid: UInt32
            package var text: String

            private enum CodingKeys: String, CodingKey { case oid, text }

            package init(oid: UInt32, text: String) { (self.oid, self.text) = (oid, text) }
        }

        package var oid: UInt32
        package var name: String
        package var kind = Kind.base
        package var length: Int
        package var alignment: Int
        /// The base type of a domain, the element type of an array, or the subtype of a range or multirange.
        package var underlyingTypeOID: UInt32 = 0
        /// The OID of the corresponding array type, or zero.
        package var arrayTypeOID: UInt32 = 0
        package var enumLabels: [EnumLabel] = []
        /// Whether an enum label was added or renamed after the timelines diverged.
        package var hasEnumLabelChangesSinceDivergence: Bool?

        private enum CodingKeys: String, CodingKey {
            case oid, name, kind, length, alignment, underlyingTypeOID = "inner", arrayTypeOID = "array", enumLabels =
                "labels", hasEnumLabelChangesSinceDivergence = "hasNewLabels"
        }

        package init(oid: UInt32, name: String, length: Int, alignment: Int) {
            (self.oid, self.name, self.length, self.alignment) = (oid, name, length, alignment)
        }
    }

    /// A lower bound for the transaction IDs that the new primary assigned after its promotion, or nil if unknown.
    package var firstXIDAfterDivergence: UInt32?
    package var databases: [Database] = []

    private enum CodingKeys: String, CodingKey { case firstXIDAfterDivergence = "forkXID", databases }

    package init() {}
}

extension CatalogSnapshot.Database {
    /// Returns the type with its domains resolved, or nil if the snapshot does not contain it.
    package func valueType(_ oid: UInt32, depth: Int = 0) -> ResolvedColumnType? {
        guard depth < 32, let type = types.first(where: { $0.oid == oid }) else { return nil }
        let inner = valueType(type.underlyingTypeOID, depth: depth + 1)
        let layout: ResolvedColumnType.Layout? =
            switch type.kind {
            case .base, .domain: .base
            case .text: .text
            case .enumeration: .enumeration(Dictionary(type.enumLabels.map { ($0.oid, $0.text) }) { first, _ in first })
            case .array: inner.map { .array($0) }
            case .range: inner.map { .range($0) }
            case .multirange: inner.map { .multirange($0) }
            }
        return type.kind == .domain ? inner : layout.map { ResolvedColumnType(definition: type, layout: $0) }
    }
}

/// The data type of a column value, with any domain resolved to its base type.
package struct ResolvedColumnType: Sendable {
    indirect enum Layout: Sendable {
        case base, text
        case enumeration([UInt32: String])
        case array(ResolvedColumnType), range(ResolvedColumnType), multirange(ResolvedColumnType)
    }

    package var definition: CatalogSnapshot.DataType
    var layout: Layout

    var name: String { ReplayScriptEscaping.escapedIdentifier(definition.name) }
    /// The enum type of the value or of its elements, if any.
    var underlyingEnumType: CatalogSnapshot.DataType? {
        switch layout {
        case .base, .text: nil
        case .enumeration: definition
        case .array(let inner), .range(let inner), .multirange(let inner): inner.underlyingEnumType
        }
    }

    var isBuiltIn: Bool { definition.oid < 10000 }
}
