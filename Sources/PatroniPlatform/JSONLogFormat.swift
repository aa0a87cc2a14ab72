// Formats log records as JSON objects for log collectors (CFG-053, CFG-056, CFG-058).

import PatroniSupport

/// The fields of a JSON log line.
package struct LogFields: Sendable, Equatable {
    package struct Field: Sendable, Equatable {
        /// The attribute name in Python's logging module.
        package var pythonAttributeName: String
        /// The key in the JSON output.
        package var outputName: String

        package init(_ pythonAttributeName: String, as outputName: String? = nil) {
            self.pythonAttributeName = pythonAttributeName
            self.outputName = outputName ?? pythonAttributeName
        }
    }

    package var fields: [Field]
    /// Fields that have the same value in every line.
    package var constantFields = JSONObject()

    package init(_ fields: [Field]) { self.fields = fields }

    /// Creates one JSON field for each `%(name)` placeholder in a plain-text log format.
    package init(in format: String) {
        fields = format.split(separator: "%(", omittingEmptySubsequences: false).dropFirst().compactMap { part in
            part.firstIndex(of: ")").map { Field(String(part[..<$0])) }
        }
    }

    /// Formats a record, without a trailing line break.
    func line(_ record: LogRecord, dateFormat: String?) -> String {
        var object = JSONObject()
        for field in fields {
            object[field.outputName] =
                switch record.value(field.pythonAttributeName, dateFormat: dateFormat) {
                case .text(let text): .string(text)
                case .integer(let number): .int(Int64(number))
                case .real(let number): .double(number)
                case nil: .null
                }
        }
        for (key, value) in constantFields.pairs { object[key] = value }
        return JSON.object(object).text(.spaceAfterSeparators)
    }
}
