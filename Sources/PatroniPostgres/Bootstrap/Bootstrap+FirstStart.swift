// The configuration for the first start after a bootstrap, and the final configuration once the users exist (HA-061,
// HA-062).

import PatroniConfiguration
import PatroniPlatform

extension Bootstrap {
    /// Returns the configuration for the first start of PostgreSQL. After a custom bootstrap method, the server trusts
    /// local connections and uses the method's recovery settings. If the restored server promotes itself at the end of
    /// recovery, hot standby is turned off.
    func firstStartConfiguration(_ parameters: Parameters) -> DesiredConfiguration {
        let plan = plan
        var desired = DesiredConfiguration(parameters: parameters, recovery: plan.recovery)
        desired.keepsExistingRecoverySettings = plan.keepsExistingRecoverySettings
        if plan.disablesHotStandby { desired.parameters["hot_standby"] = "off" }
        if plan.isCustom { desired.authenticationRules = .trust }
        return desired
    }

    /// Writes the configuration of a normal primary. Call this after ``BootstrapUsers/createRoles(on:postBootstrapScript:by:)``.
    ///
    /// The caller must then reload the server, or restart it if `hba_file` names a different file or hot standby was
    /// off. The caller must also close connections that were opened without a password.
    func writeFinalConfiguration(_ parameters: Parameters) async throws(BootstrapError) -> ConfigurationChange {
        let configuration = ServerConfiguration(server)
        do throws(FileError) {
            if plan.isCustom, server.settings.hbaLines?.isEmpty != false {
                // If no pg_hba.conf rules are configured, the restored cluster's original rules are reinstated.
                let path = server.files.hbaFile
                try await offPool { () throws(FileError) in try DurableFile.remove(path) }
                try await configuration.restoreFromBackups(parameters)
            }
            var change = try await configuration.apply(DesiredConfiguration(parameters: parameters))
            if plan.isCustom { change.changedFiles.insert(.hostBasedAuthentication) }
            return change
        } catch { throw .file(error) }
    }
}
