// Determines the PostgreSQL version of the installed binaries.

import PatroniPlatform
import PatroniSupport
import SystemPackage

extension PostgresBinaries {
    /// Returns the major version from `postgres --version`, or nil if the binary cannot be run.
    package func majorVersion(by deadline: Moment) async -> Int? {
        guard let result = try? await withoutRootPrivileges.run(.postgres, ["--version"], english: true, by: deadline),
            let word = result.output.split(separator: " ").first(where: { $0.first?.isNumber == true })
        else { return nil }
        return Int(word.prefix { $0.isNumber })
    }

    /// Whether this process is root, and cannot run the server binary without its privileges.
    package func isInaccessibleWithoutRoot(by deadline: Moment) async -> Bool {
        guard SystemInfo.isSuperuser, let binary = SystemInfo.findExecutable(path(.postgres)) else { return false }
        return (try? await withoutRootPrivileges.run("test", ["-x", binary.string], by: deadline))?.isSuccess != true
    }

    /// The warning for binaries that are inaccessible without root.
    package var versionNotCheckedMessage: String {
        """
        the version of "\(path(.postgres))" was not checked: root runs PostgreSQL binaries only as user "nobody", \
        which is not possible here. HINT: Run this command as the user that owns the data directory.
        """
    }

    /// The database user can choose the binaries: it owns `DATA_DIR.bin_dir`, and often the configuration file or the
    /// binaries themselves. Root therefore runs them as `nobody`, and without its environment. The owner of the data
    /// directory is no alternative, because the configuration could name any user's directory.
    package var withoutRootPrivileges: PostgresBinaries {
        guard SystemInfo.isSuperuser, commandPrefix.isEmpty else { return self }
        let kept = ["PATH", "LD_LIBRARY_PATH"].compactMap { name in
            EnvironmentVariables.value(name).map { "\(name)=\($0)" }
        }
        var binaries = self
        binaries.commandPrefix =
            ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--no-new-privs", "env", "-i"] + kept
        return binaries
    }
}
