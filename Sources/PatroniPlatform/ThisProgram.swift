// What the build has written into this program.

import CPlatform
import PatroniSupport

extension ProgramVersion {
    package static let own = ProgramVersion(build: String(cString: cplatform_build()))
}
