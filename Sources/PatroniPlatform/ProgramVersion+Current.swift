// The version that the build embedded in this binary.

import CPlatform
import PatroniSupport

extension ProgramVersion {
    package static let current = ProgramVersion(build: String(cString: cplatform_build()))
}
