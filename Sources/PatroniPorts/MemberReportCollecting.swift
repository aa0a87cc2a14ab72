// The port through which the REST API obtains a member's files for a bug report.

import PatroniSupport

package protocol MemberReportCollecting: Sendable {
    /// Returns the text of each file by its name, without secrets. `pages` are further files, as JSON.
    func files(including pages: JSONObject) async -> JSONObject
}
