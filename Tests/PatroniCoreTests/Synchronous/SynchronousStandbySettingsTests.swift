// Only an order of the planner weakens synchronous_standby_names.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite struct SynchronousStandbySettingsTests {
    private typealias Values = SynchronousStandbySettings.Values

    private let configured = Values(standbyNames: "mine", standbySlots: "my_slot")
    private let inherited = Values(standbyNames: "beta", standbySlots: "beta")

    private func cluster(_ mode: SynchronousMode, managesSlots: Bool = false) -> ClusterSettings {
        var settings = ClusterSettings()
        (settings.synchronousMode, settings.managesSynchronizedStandbySlots) = (mode, managesSlots)
        return settings
    }

    @Test(arguments: [SynchronousMode.off, .on, .quorum])
    func `the values start as unknown, and then stay as the previous agent left them`(_ mode: SynchronousMode) {
        var settings = SynchronousStandbySettings()
        #expect(settings.values(configured: configured, cluster(mode)) == nil)
        settings.inherit(inherited)
        settings.inherit(Values())
        #expect(settings.values(configured: configured, cluster(mode)) == inherited)
    }

    @Test func `a late read of the files does not replace an order`() {
        var settings = SynchronousStandbySettings()
        settings.order(.managedByAgent("gamma"))
        settings.inherit(Values())
        #expect(
            settings.values(configured: configured, cluster(.on))
                == Values(standbyNames: "gamma", standbySlots: "my_slot"))
        #expect(
            settings.values(configured: configured, cluster(.on, managesSlots: true))
                == Values(standbyNames: "gamma", standbySlots: "gamma"))
    }

    @Test func `an order clears the list or restores the operator's values`() {
        var settings = SynchronousStandbySettings()
        settings.inherit(inherited)
        settings.order(.managedByAgent(nil))
        #expect(settings.values(configured: configured, cluster(.on))?.standbyNames == nil)
        settings.order(.configuredByOperator)
        #expect(settings.values(configured: configured, cluster(.off)) == configured)
    }

    @Test func `strict mode uses the wildcard only on request, and never against a site restriction`() {
        var settings = cluster(.on)
        settings.isSynchronousModeStrict = true
        #expect(SynchronousNames.withoutStandby(settings).isPlaceholder)
        settings.allowsWildcardInStrictMode = true
        #expect(SynchronousNames.withoutStandby(settings).settingValue == "*")
        settings.crossSiteMode = .remoteOnly
        #expect(SynchronousNames.withoutStandby(settings).isPlaceholder)
    }

    @Test func `a name that is not ASCII is spelled the same in the setting and in application_name`() throws {
        let name = MemberName("düs1")
        #expect(name.applicationName == "du0252s1")
        #expect(SynchronousNames.first(1, of: [name]).settingValue == "du0252s1")
        #expect(name.matches("du0252s1") && !name.matches("dös1"))
    }
}
