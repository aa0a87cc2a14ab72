// The part of a configuration that patronictl needs: the cluster, the DCS, and the credentials for the members' REST
// APIs.

import PatroniClusterModel
import PatroniSupport
import SystemPackage

/// The configuration of `patronictl` (CFG-035). Only a DCS section is required.
package struct PatronictlConfiguration: Sendable, Equatable {
    package var scope: String?
    package var namespace: String
    package var citus: CitusSettings?
    package var apiClient: APIClientSettings
    package var dcs: DCSSettings
    /// The member that this configuration file describes, with its REST API address. patronictl queries this member if
    /// the DCS is unreachable.
    package var localMember: Member?
    /// The superuser of a member's configuration, if it has a password.
    package var superuser: Credentials?
    /// Whether a member's configuration has no way for the superuser to log in on another node.
    package var isSuperuserLocalOnly: Bool

    /// Reads the patronictl settings from `tree`. `insecure` is the `-k` option. Passing false does not override
    /// `ctl.insecure` in the configuration.
    package init(local tree: JSONObject, insecure: Bool = false) throws(ConfigurationError) {
        let tree = LegacyConfigurationSyntax.convertedToCurrentSyntax(tree)
        let settings =
            Schema.agentSettings.filter { ["scope", "namespace", "citus.group", "citus.database"].contains($0.path) }
            + Schema.patronictlSettings
        let problems =
            Schema.problems(in: tree, settings: settings) + IneffectiveProtectionChecks.incompleteCredentials(in: tree)
        if !problems.isEmpty { throw ConfigurationError(problems) }
        let reader = SettingsReader(tree)
        scope = reader.nonEmptyText("scope")
        namespace = reader.namespace
        citus = CitusSettings(reader)
        apiClient = APIClientSettings(reader, isAgent: false, isInsecure: insecure)
        dcs = try DCSSettings(tree: tree)
        if let section = tree.value("postgresql.authentication.superuser"), let password = section["password"],
            !password.isNull
        {
            superuser = Credentials(username: section["username"]?.string ?? "postgres", password: password.pythonText)
        }
        isSuperuserLocalOnly =
            superuser == nil && reader.flag("postgresql.use_unix_socket")
            && tree.value("postgresql.authentication.superuser.sslcert") == nil
        if let name = reader.nonEmptyText("name"), let listen = reader.address("restapi.listen") {
            var member = Member(name: MemberName(name))
            member.apiURL = RestAPISettings(reader, listen: listen).apiURL
            localMember = member
        }
    }

    /// Returns a configuration for creating a DCS client. patronictl has no member and no PostgreSQL, so those parts
    /// are placeholders.
    package func configurationForDCSClient(scope: String, group: Int?) -> AgentConfiguration {
        let nowhere = Endpoint(host: "", port: 0)
        var agent = AgentConfiguration(
            scope: scope, name: MemberName(scope),
            restAPI: RestAPISettings(listen: nowhere, connectAddress: nowhere),
            postgres: PostgresSettings(
                listenAddresses: "", port: 0, connectAddress: nowhere, dataDirectory: "", passfile: ""),
            dcs: dcs)
        agent.namespace = namespace
        agent.postgres.citus = group.map { CitusSettings(group: $0, database: "postgres") }
        return agent
    }
}
