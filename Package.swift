// swift-tools-version: 6.2
import PackageDescription

// One target a module, dependencies point down only (ARCHITECTURE.md draws it, TidyTests checks it).

let languageSettings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .enableUpcomingFeature("InferIsolatedConformances"),
    .treatAllWarnings(as: .error),
]

// A package cannot set the flags of its dependencies, and the tests spend much of their time in swift-system and NIO.
// So scripts/build passes -O to every module. The modules that cost more to optimize than they save override it here.
let isOptimizedDebugBuild = Context.environment["PATRONI_OPTIMIZED_DEBUG_BUILD"] != nil
let settings = languageSettings + (isOptimizedDebugBuild ? [.unsafeFlags(["-Xfrontend", "-Onone"])] : [])

// `make release` says which commit it builds; a build that isn't told does without.
let build = Context.environment["PATRONI_BUILD"].map { [CSetting.define("PATRONI_BUILD", to: "\"\($0)\"")] }

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let subprocess = Target.Dependency.product(name: "Subprocess", package: "swift-subprocess")
let systemPackage = Target.Dependency.product(name: "SystemPackage", package: "swift-system")
let http: [Target.Dependency] = [
    // Only NIO imports it. SwiftPM warns about the pinned version of a package that no target names.
    .product(name: "Atomics", package: "swift-atomics"),
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOHTTP1", package: "swift-nio"),
    .product(name: "NIOTLS", package: "swift-nio"),
    .product(name: "NIOSSL", package: "swift-nio-ssl"),
]

func module(_ name: String, _ dependencies: [Target.Dependency] = [], _ resources: [Resource] = []) -> Target {
    .target(name: name, dependencies: dependencies, resources: resources, swiftSettings: settings)
}

/// A small module that is optimized in debug builds too, because the tests spend much of their time in its loops over bytes.
func optimizedModule(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    let flags = SwiftSetting.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))
    return .target(name: name, dependencies: dependencies, swiftSettings: languageSettings + [flags])
}

/// A large module that the simulator needs. scripts/build optimizes it, so the simulator needs no build of its own.
func simulatedModule(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    isOptimizedDebugBuild ? optimizedModule(name, dependencies) : module(name, dependencies)
}

func executable(_ name: String, _ modules: Target.Dependency...) -> Target {
    .executableTarget(name: name, dependencies: modules, swiftSettings: settings)
}

func tests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    .testTarget(name: name, dependencies: dependencies + ["TestSupport"], exclude: exclude, swiftSettings: settings)
}

let package = Package(
    name: "patroni",
    products: [
        .executable(name: "patroni", targets: ["patroni"]),
        .executable(name: "patronictl", targets: ["patronictl"]),
        .executable(name: "patroni-simulator", targets: ["patroni_simulator"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", exact: "2.37.6"),
        .package(url: "https://github.com/apple/swift-system", exact: "1.8.1"),
        .package(url: "https://github.com/swiftlang/swift-subprocess", exact: "1.0.2", traits: []),
        // Only swift-nio uses these two. They are pinned here because the repository has no Package.resolved.
        .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
    ],
    targets: [
        executable(
            "patroni", "PatroniAgent", "PatroniControl", "PatroniHelpers", "PatroniProvisioning", "PatroniWALRecovery"),
        executable("patronictl", "PatroniControl"),
        executable("patroni_simulator", "PatroniSimulation"),

        module(
            "PatroniControl",
            [
                "PatroniMembers", "PatroniDCS", "PatroniPorts", "PatroniConfiguration", "PatroniPostgres",
                "PatroniWALRecovery", "PatroniBackup", "PatroniAssessment",
                argumentParser, logging,
            ]),
        module("PatroniHelpers", ["PatroniHTTP", "PatroniPostgres", "PatroniConfiguration", argumentParser, logging]),
        module(
            "PatroniProvisioning",
            [
                "PatroniMembers", "PatroniDCS", "PatroniPostgres", "PatroniBackup", "PatroniAssessment",
                "PatroniPooler",
                argumentParser, logging,
            ]),
        module(
            "PatroniAgent",
            [
                "PatroniLoop", "PatroniAPI", "PatroniMembers", "PatroniDCS", "PatroniPostgres", "PatroniConfiguration",
                "PatroniMajorUpgrade", "PatroniWALRecovery", "PatroniBackup", argumentParser, logging,
            ]),
        module(
            "PatroniBackup",
            ["PatroniPostgres", "PatroniMembers", "PatroniMajorUpgrade", "PatroniWALRecovery", logging, systemPackage]),
        module(
            "PatroniAPI",
            ["PatroniHTTP", "PatroniPorts", "PatroniAssessment", "PatroniConfiguration", "PatroniPooler", logging],
            [.embedInCode("Dashboard/dashboard.html")]),
        module("PatroniPooler", ["PatroniHTTP", "PatroniPostgres", logging]),
        module("PatroniMembers", ["PatroniHTTP", "PatroniPorts", "PatroniConfiguration", logging]),
        module("PatroniDCS", ["PatroniHTTP", "PatroniDCSCore", "PatroniConfiguration", "CSQLite", logging]),
        simulatedModule(
            "PatroniSimulation",
            ["PatroniLoop", "PatroniDCSCore", "PatroniAssessment", "CSimulation", argumentParser, logging]),
        simulatedModule("PatroniLoop", ["PatroniPorts", "PatroniConfiguration", logging]),
        simulatedModule("PatroniDCSCore", ["PatroniPorts", logging]),
        module("PatroniMajorUpgrade", ["PatroniPostgres", "PatroniWALRecovery", logging, systemPackage]),
        module("PatroniWALRecovery", ["PatroniPostgres", "PatroniWAL", logging]),
        module(
            "PatroniPostgres",
            ["PatroniPorts", "PatroniPlatform", "PatroniConfiguration", "PatroniWAL", "CLibpq", logging]),
        module("PatroniHTTP", ["PatroniPlatform", "PatroniConfiguration", "PatroniDiagnostics", logging] + http),
        simulatedModule("PatroniConfiguration", ["PatroniPlatform", "PatroniHA", "CYAML"]),
        optimizedModule("PatroniPlatform", ["PatroniClusterModel", "CPlatform", "CFencer", logging, systemPackage]),
        simulatedModule("PatroniPorts", ["PatroniConfiguration", "PatroniDiagnostics"]),
        optimizedModule("PatroniWAL", ["PatroniClusterModel"]),
        module("PatroniAssessment", ["PatroniDiagnostics"]),
        simulatedModule("PatroniDiagnostics", ["PatroniHA"]),
        simulatedModule("PatroniHA", ["PatroniClusterModel"]),
        optimizedModule("PatroniClusterModel", ["PatroniSupport"]),
        optimizedModule("PatroniSupport"),

        .target(name: "CPlatform", cSettings: build, linkerSettings: [.linkedLibrary("resolv")]),
        .target(name: "CFencer"),
        .target(name: "CSimulation"),
        .systemLibrary(name: "CLibpq", pkgConfig: "libpq", providers: [.apt(["libpq-dev"])]),
        .systemLibrary(name: "CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),

        .target(
            name: "KubernetesTestServer", dependencies: ["PatroniHTTP", "PatroniPlatform", "PatroniSupport"] + http,
            path: "Tests/KubernetesTestServer", swiftSettings: settings),
        .target(name: "TestSupport", path: "Tests/TestSupport", swiftSettings: settings),
        .testTarget(
            name: "KubernetesTestServerTests",
            dependencies: [
                "KubernetesTestServer", "TestSupport", "PatroniHTTP", "PatroniConfiguration", "PatroniPlatform",
                "PatroniSupport",
            ],
            exclude: ["Recordings"], swiftSettings: settings),
        tests("PatroniCoreTests", ["PatroniSupport", "PatroniClusterModel", "PatroniHA", "PatroniAssessment"]),
        tests("PatroniPlatformTests", ["PatroniPlatform"]),
        tests("PatroniConfigurationTests", ["PatroniConfiguration"]),
        tests("PatroniDCSTests", ["PatroniSimulation", "PatroniDCS", "KubernetesTestServer"]),
        tests(
            "PatroniPostgresTests",
            [
                "PatroniPostgres", "PatroniWALRecovery", "PatroniMajorUpgrade", "PatroniBackup", "PatroniPooler",
                "PatroniSimulation",
            ]),
        tests("PatroniHTTPTests", ["PatroniHTTP"] + http),
        tests("PatroniAPITests", ["PatroniAPI", "PatroniMembers"]),
        tests("PatroniAgentTests", ["PatroniAgent", "PatroniSimulation", logging]),
        tests("PatroniControlTests", ["PatroniControl"]),
        tests("PatroniPoolerTests", ["PatroniPooler"]),
        tests("PatroniHelpersTests", ["PatroniHelpers"]),
        tests("PatroniProvisioningTests", ["PatroniProvisioning"]),
        tests(
            "IntegrationTests",
            [
                "patroni", "patronictl", "KubernetesTestServer", "PatroniConfiguration", "PatroniDiagnostics",
                "PatroniHTTP", "PatroniPlatform",
                subprocess, systemPackage,
            ]),
        tests(
            "SimulationTests", ["PatroniSimulation", "PatroniPostgres", "PatroniPlatform", "PatroniDiagnostics"],
            exclude: ["Scenarios"]),
        tests(
            "CompatibilityTests",
            ["patroni", "patronictl", "PatroniProvisioning", "PatroniWALRecovery", "PatroniMajorUpgrade"]),
        tests("TidyTests", ["PatroniDiagnostics", "PatroniConfiguration", "patroni", "patronictl"]),
    ]
)

// SwiftPM links all tests into one program. `make unit` reduces the package to one test target and its dependencies.
if let root = Context.environment["PATRONI_TEST_MODULE"] {
    var (needed, pending) = (Set<String>(), [root])
    while let name = pending.popLast() {
        guard needed.insert(name).inserted, let target = package.targets.first(where: { $0.name == name }) else {
            continue
        }
        for case .byNameItem(let dependency, _) in target.dependencies { pending.append(dependency) }
    }
    package.targets.removeAll { !needed.contains($0.name) }
    package.products = []
}
