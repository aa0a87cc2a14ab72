// Converts between PostgreSQL parameters and the values of `SynchronousStandbySettings`.

import PatroniHA
import PatroniPlatform

extension Parameters {
    static let standbyNamesKey = "synchronous_standby_names"
    static let standbySlotsKey = "synchronized_standby_slots"

    var synchronousValues: SynchronousStandbySettings.Values {
        get { .init(standbyNames: self[Self.standbyNamesKey], standbySlots: self[Self.standbySlotsKey]) }
        set {
            (self[Self.standbyNamesKey], self[Self.standbySlotsKey]) = (newValue.standbyNames, newValue.standbySlots)
        }
    }
}

extension ServerConfiguration {
    /// Reads the synchronous settings from postgresql.conf, without the included files, which the agent never rewrites.
    func readSynchronousValues() async throws(FileError) -> SynchronousStandbySettings.Values {
        let path = server.files.mainConfigurationFile
        let text: String
        do throws(FileError) {
            text = try await offPool { () throws(FileError) in
                try FileReading.text(path, limit: ServerFileWriter.maximumFileSize)
            }
        } catch {
            guard error.isNotFound else { throw error }
            text = ""
        }
        var parameters = Parameters()
        for line in text.split(whereSeparator: \.isNewline).compactMap(ConfigurationLine.init) {
            parameters[line.name] = line.value
        }
        return parameters.synchronousValues
    }
}
