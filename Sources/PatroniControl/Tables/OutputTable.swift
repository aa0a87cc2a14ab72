// Renders a table in the requested output format (CTL-094 to CTL-097).

import ArgumentParser
import PatroniConfiguration
import PatroniSupport

/// The values of the `--format` option.
enum OutputFormat: String, CaseIterable, ExpressibleByArgument, Sendable {
    case pretty, tsv, json, yaml, yml
}

/// Rows of values under named columns.
struct OutputTable {
    var columns: [String]
    /// The rows. A missing value is an empty string.
    var rows: [[JSON]]

    private var rowsAsJSONObjects: [JSONObject] {
        rows.map { row in JSONObject(zip(columns, row).map { ($0, $1) }) }
    }

    /// Returns the table in a machine-readable format, ending with a line break. `omittingEmpty` drops empty strings
    /// from JSON and YAML.
    func machineReadableText(_ format: OutputFormat, omittingEmpty: Bool) -> String {
        let shown = rowsAsJSONObjects.map { object in
            JSON.object(
                omittingEmpty ? JSONObject(object.pairs.filter { $0.value != "" }.map { ($0.key, $0.value) }) : object)
        }
        switch format {
        case .json: return JSON.array(shown).text(.spaceAfterSeparators) + "\n"
        case .yaml, .yml: return YAML.text(.array(shown)) + "\n"
        case .tsv, .pretty:
            let lines = [columns] + rows.map { $0.map(\.pythonText) }
            return lines.map { $0.joined(separator: "\t") + "\n" }.joined()
        }
    }

    /// Returns the table in human-readable form. The columns that are named in `rightAligned` are aligned to the right.
    func prettyText(title: String = "", rightAligned: Set<String>) -> String {
        TextTable(
            title: title, columns: columns.map { ($0, rightAligned.contains($0) ? .right : .left) },
            rows: rows.map { $0.map(\.pythonText) }
        ).text() + "\n"
    }
}
