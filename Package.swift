// swift-tools-version: 6.1
import PackageDescription

// A target's folder is its layer. A target imports only its own layer and lower ones.
//
//     Programs   executables
//     Node  Token  Clients   the cluster node; the token host; client libraries
//     Links      communication between processes
//     Core       pure: no clock, socket, file or randomness of its own
//     C          module maps of C libraries
//
// CI enforces the lists below with --explicit-target-dependency-import-check error. TidyTests checks the layers.

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let httpTypes = Target.Dependency.product(name: "HTTPTypes", package: "swift-http-types")
let asyncHTTPClient = Target.Dependency.product(name: "AsyncHTTPClient", package: "async-http-client")

// SwiftPM warns about a pinned package that no target names. A test target names these, and links none on Linux.
let pinnedOnly: [Target.Dependency] = [
    ("Algorithms", "swift-algorithms"), ("Atomics", "swift-atomics"), ("Metrics", "swift-metrics"),
    ("NIOHTTP2", "swift-nio-http2"), ("NIOTransportServices", "swift-nio-transport-services"),
    ("RawStructuredFieldValues", "swift-http-structured-headers"), ("RealModule", "swift-numerics"),
    ("ServiceContextModule", "swift-service-context"), ("SystemPackage", "swift-system"),
    ("Tracing", "swift-distributed-tracing"), ("Crypto", "swift-crypto"), ("SwiftASN1", "swift-asn1"),
    ("X509", "swift-certificates"),
].map { .product(name: $0.0, package: $0.1, condition: .when(platforms: [.macOS])) }

let package = Package(
    name: "HSMCluster",
    products: [
        .executable(name: "hsmclusterd", targets: ["hsmclusterd"]),
        .executable(name: "hsmtokend", targets: ["hsmtokend"]),
        .executable(name: "hsmcluster", targets: ["hsmcluster"]),
        .executable(name: "hsmcluster-simulator", targets: ["hsmcluster-simulator"]),
        .executable(name: "hsmcluster-bench", targets: ["hsmcluster-bench"]),
        .executable(name: "hsmcluster-paths", targets: ["hsmcluster-paths"]),
        // What applications load. cluster/provider/build makes the one to install, with the Swift runtime
        // inside.
        .library(name: "hsmcluster-pkcs11", type: .dynamic, targets: ["PKCS11Provider"]),
        // A PKCS#11 module that misbehaves on command or models a network HSM, for tests and benchmarks.
        .library(name: "FaultyModule", type: .dynamic, targets: ["FaultyModule"]),
    ],
    traits: [
        // For the simulator only: bugs can be planted by name, to see whether they are found (Tests/planted-bugs).
        .trait(name: "PlantedBugs")
    ],
    dependencies: [
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", exact: "0.2.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/apple/swift-http-types", exact: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-extras", exact: "1.35.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", exact: "2.37.6"),
        .package(url: "https://github.com/groue/GRDB.swift", exact: "7.10.0"),
        // SwiftPM passes several traits in a random order, so each new build plan could recompile the package.
        .package(
            url: "https://github.com/hummingbird-project/hummingbird", exact: "2.28.1",
            traits: ["FullFoundation"]),
        .package(url: "https://github.com/jpsim/Yams", exact: "6.2.2"),
        .package(url: "https://github.com/swift-server/async-http-client", exact: "1.37.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", exact: "2.13.0"),
        // Indirect dependencies, pinned so that every build of a commit links the same code.
        .package(url: "https://github.com/apple/swift-algorithms.git", exact: "1.2.1"),
        .package(url: "https://github.com/apple/swift-asn1", exact: "1.7.4"),
        .package(url: "https://github.com/apple/swift-async-algorithms.git", exact: "1.1.4"),
        .package(url: "https://github.com/apple/swift-atomics.git", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-certificates", exact: "1.21.1"),
        .package(url: "https://github.com/apple/swift-collections.git", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-configuration.git", exact: "1.4.0", traits: []),
        .package(url: "https://github.com/apple/swift-crypto", exact: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing.git", exact: "1.7.3"),
        .package(url: "https://github.com/apple/swift-http-structured-headers.git", exact: "1.7.0"),
        .package(url: "https://github.com/apple/swift-metrics.git", exact: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio-http2.git", exact: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-transport-services.git", exact: "1.28.0"),
        .package(url: "https://github.com/apple/swift-numerics", exact: "1.1.1"),
        .package(url: "https://github.com/apple/swift-service-context.git", exact: "1.5.1"),
        .package(url: "https://github.com/apple/swift-system.git", exact: "1.8.1"),
    ],
    swiftLanguageModes: [.v6]
)

/// Adds targets whose sources are in subfolders of `folder` that have their names.
@MainActor func add(to folder: String, _ targets: Target...) {
    for target in targets where target.path == nil { target.path = "\(folder)/\(target.name)" }
    package.targets += targets
}

add(
    to: "Sources/C",
    .systemLibrary(name: "CP11Kit", pkgConfig: "p11-kit-1", providers: [.apt(["libp11-kit-dev"])]),
    .systemLibrary(name: "CCryptoki", providers: [.apt(["libp11-kit-dev"])]),
    .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CSystemd", pkgConfig: "libsystemd", providers: [.apt(["libsystemd-dev"])]),
    .systemLibrary(name: "CCrypt", providers: [.apt(["libcrypt-dev"])]),
    .systemLibrary(name: "CGFShare", providers: [.apt(["libgfshare-dev"])]),
    .systemLibrary(name: "CSHA256", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CProcess"),
    .systemLibrary(name: "CSharedMemory"),
    .systemLibrary(name: "CPCSC"),
    .systemLibrary(name: "CSpreadsheet", providers: [.apt(["libzip-dev", "libexpat1-dev"])]))

add(
    to: "Sources/Core",
    .target(name: "ClusterModel", dependencies: ["CSHA256"]),
    .target(name: "WireFormat", dependencies: ["ClusterModel"]),
    .target(name: "LogModel", dependencies: ["ClusterModel", "WireFormat"]),
    .target(name: "Raft", dependencies: ["ClusterModel", "LogModel", "WireFormat"]),
    .target(name: "Gossip", dependencies: ["ClusterModel", "WireFormat"]),
    .target(name: "Failover", dependencies: ["ClusterModel", "OperationWire"]),
    .target(name: "KeyCatalog", dependencies: ["ClusterModel", "LogModel", "WireFormat"]),
    .target(
        name: "NodeCore",
        dependencies: [
            "ClusterModel", "WireFormat", "LogModel", "Raft", "Gossip", "KeyCatalog", "Failover",
            "OperationWire",
        ]),
    .target(
        name: "EtcdLog", dependencies: ["ClusterModel", "WireFormat", "LogModel", "KeyCatalog", "NodeCore"]),
    .target(name: "ManagementModel", dependencies: ["ClusterModel"]),
    .target(name: "OperationWire", dependencies: ["ClusterModel"]),
    .target(name: "Diversification", dependencies: ["ClusterModel"]))

add(
    to: "Sources/Links",
    .target(name: "RingLink", dependencies: ["CSharedMemory"]),
    .target(name: "TransportSecurity", dependencies: ["ClusterModel", "COpenSSL"]),
    .target(
        name: "HTTPSSecurity",
        dependencies: [
            "TransportSecurity", nioCore, nioPosix, nioSSL,
            .product(name: "NIOEmbedded", package: "swift-nio"),
            .product(name: "NIOTLS", package: "swift-nio"),
        ]),
    .target(name: "ClusterTransport", dependencies: ["ClusterModel", "TransportSecurity"]),
    .target(
        name: "ApplicationLink",
        dependencies: ["ClusterModel", "OperationWire", "RingLink", "TransportSecurity"]),
    .target(
        name: "DirectChannel",
        dependencies: ["ApplicationLink", "OperationWire", "RingLink", "TransportSecurity"]),
    .target(name: "JournalFile", dependencies: ["ClusterModel", "OperationWire"]),
    .target(name: "TokenHostLink", dependencies: ["ClusterModel", "WireFormat", "CProcess"]))

add(
    to: "Sources/Token",
    .target(name: "PKCS11", dependencies: ["CP11Kit", "ClusterModel", "RingLink"]),
    .target(name: "PasswordHash", dependencies: ["CCrypt", "PKCS11"]),
    .target(name: "SoftwareVault", dependencies: ["ClusterModel", "Diversification", "COpenSSL", "PKCS11"]),
    .target(
        name: "RecoveryKit",
        dependencies: ["CGFShare", "COpenSSL", "ClusterModel", "PKCS11", "SoftwareVault"]),
    .target(
        name: "TokenOperations",
        dependencies: [
            "ClusterModel", "Diversification", "Failover", "PKCS11", "RecoveryKit", "SoftwareVault",
        ]),
    .target(
        name: "TokenHost",
        dependencies: [
            "ClusterModel", "WireFormat", "Failover", "TokenHostLink", "PKCS11", "TokenOperations",
            "CProcess", "OperationWire", "PasswordHash", "RingLink", "SoftwareVault", "DirectChannel",
            "JournalFile", "TransportSecurity",
        ]))

add(
    to: "Sources/Node",
    .target(name: "CardLists", dependencies: ["CSpreadsheet", "ClusterModel", "ManagementModel"]),
    .target(
        name: "Storage",
        dependencies: [
            "ClusterModel", "WireFormat", "LogModel", "KeyCatalog",
            .product(name: "GRDB", package: "GRDB.swift"),
        ]),
    .target(
        name: "ClusterConfiguration",
        dependencies: ["ClusterModel", "Failover", .product(name: "Yams", package: "Yams")]),
    // Separate, so that the token host and the configuration do not depend on ManagementModel.
    .target(
        name: "ModuleDiscovery", dependencies: ["ClusterConfiguration", "ManagementModel", "TokenHostLink"]),
    .target(name: "SystemdNotify", dependencies: ["CSystemd", logging]),
    .target(
        name: "ApplicationGateway",
        dependencies: [
            "ApplicationLink", "ClusterModel", "JournalFile", "OperationWire", "RingLink",
            "TransportSecurity", logging,
        ]),
    .target(
        name: "EtcdClient",
        dependencies: [
            "ClusterModel", "ClusterConfiguration", "EtcdLog", "HTTPSSecurity", "TransportSecurity",
            asyncHTTPClient, nioCore, nioPosix, nioHTTP1, nioSSL,
        ]),
    .target(
        name: "Coordinator",
        dependencies: [
            "EtcdLog", "ModuleDiscovery", "ClusterModel", "NodeCore", "LogModel", "Gossip", "KeyCatalog",
            "ManagementModel", "Storage", "ClusterTransport", "TokenHostLink", "OperationWire",
            "ClusterConfiguration", "Diversification", "Failover", "RingLink", "TransportSecurity",
            "ApplicationGateway", "WireFormat", "ApplicationLink", "JournalFile", logging,
        ]),
    .target(
        name: "ManagementAPI",
        dependencies: [
            "CardLists", "HTTPSSecurity", "ClusterModel", "ManagementModel", "TransportSecurity",
            .product(name: "Hummingbird", package: "hummingbird"),
            .product(name: "HummingbirdCore", package: "hummingbird"),
            .product(name: "NIOHTTPTypes", package: "swift-nio-extras"), logging, lifecycle, httpTypes,
            nioCore, nioPosix, nioSSL,
        ], plugins: ["EmbedFiles"]),
    // The console's files, as string literals.
    .plugin(name: "EmbedFiles", capability: .buildTool()))

add(
    to: "Sources/Clients",
    .target(
        name: "ManagementClient",
        dependencies: [
            "ClusterModel", "HTTPSSecurity", "ManagementModel", "TransportSecurity", asyncHTTPClient, nioCore,
            nioPosix, nioHTTP1, nioSSL,
        ]),
    // Smart cards in this machine's readers.
    .target(
        name: "CardReaders", dependencies: ["CPCSC", "ClusterModel", "ManagementClient", "ManagementModel"]),
    .target(name: "CertificateAuthority", dependencies: ["COpenSSL", "ClusterModel"]),
    .target(
        name: "PKCS11Provider",
        dependencies: [
            "ApplicationLink", "CCryptoki", "ClusterModel", "Failover", "OperationWire", "RingLink",
            "JournalFile", "TransportSecurity",
        ],
        // A name lookup may still be running when the application unloads the library.
        linkerSettings: [.unsafeFlags(["-Xlinker", "-znodelete"])]))

add(
    to: "Sources/Programs",
    .executableTarget(
        name: "hsmclusterd",
        dependencies: [
            "ClusterModel", "ClusterConfiguration", "Coordinator", "EtcdClient", "HTTPSSecurity",
            "ManagementAPI", "ManagementModel", "PasswordHash", "PKCS11", "SystemdNotify",
            "TransportSecurity", "CProcess", arguments, logging, lifecycle, nioCore,
        ]),
    .executableTarget(name: "hsmtokend", dependencies: ["TokenHost", "TokenHostLink"]),
    .executableTarget(
        name: "hsmcluster",
        dependencies: [
            "CardLists", "CardReaders", "CertificateAuthority", "ClusterModel", "ClusterConfiguration",
            "CProcess", "Failover", "ManagementModel", "ModuleDiscovery", "ManagementClient", "OperationWire",
            "PKCS11", "PasswordHash", "RecoveryKit", "RingLink", "TokenHostLink", "TokenOperations",
            "JournalFile", "TransportSecurity", arguments,
        ]))

add(
    to: "benchmarks/Sources",
    .executableTarget(
        name: "hsmcluster-bench",
        dependencies: [
            "ChildProcess", "ClusterModel", "ManagementModel", "ManagementClient", "OperationWire", "PKCS11",
            "TokenHostLink", "TransportSecurity", arguments, asyncHTTPClient, nioCore, nioPosix, nioSSL,
            .product(name: "Histogram", package: "hdrhistogram-swift"),
        ]),
    // Hot paths alone, for benchmarks/instructions.
    .executableTarget(
        name: "hsmcluster-paths",
        dependencies: ["ClusterModel", "Failover", "NodeCore", "OperationWire", "Raft", arguments]),
    .executableTarget(name: "hsmcluster-card-search", dependencies: ["ClusterModel", "KeyCatalog"]))

add(
    to: "Tests/Support",
    .target(name: "Linearizability"),
    // The provider in virtual time, with modelled token hosts.
    .target(
        name: "ProviderSimulator",
        dependencies: ["CCryptoki", "ClusterModel", "Failover", "OperationWire", "PKCS11Provider"]),
    // Whole clusters in virtual time, with faulty networks, disks, processes and HSMs.
    .target(
        name: "ClusterSimulator",
        dependencies: [
            "ClusterModel", "WireFormat", "Raft", "Gossip", "KeyCatalog", "NodeCore", "Linearizability",
            "Failover", "OperationWire", "ProviderSimulator",
        ]),
    .executableTarget(name: "hsmcluster-simulator", dependencies: ["ClusterSimulator", arguments]),
    // What StorageTests kills at every write.
    .executableTarget(
        name: "storage-crash-driver", dependencies: ["ClusterModel", "KeyCatalog", "Raft", "Storage"],
        path: "Tests/Support/StorageCrashDriver"),
    .target(name: "CertificateFixture", dependencies: ["ChildProcess", "TransportSecurity"]),
    .target(name: "ChildProcess", dependencies: ["CProcess"]),
    .target(name: "Repository"),
    .target(name: "SoftHSMFixture", dependencies: ["PKCS11"]),
    .target(name: "FaultyModule", dependencies: ["CP11Kit"]),
    .target(
        name: "ManagementFixture",
        dependencies: [
            "ChildProcess", "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementAPI",
            "TransportSecurity", logging, lifecycle,
        ]),
    .target(name: "SerialTests"),
    .target(name: "TestSelection", dependencies: ["SerialTests"]))

add(
    to: "Tests/Unit/Clients",
    .testTarget(
        name: "CertificateAuthorityTests",
        dependencies: ["CertificateAuthority", "ClusterModel", "TransportSecurity"]),
    .testTarget(
        name: "PKCS11ProviderTests",
        dependencies: [
            "CCryptoki", "ClusterModel", "Failover", "OperationWire", "PKCS11Provider", "RingLink",
        ]))

add(
    to: "Tests/Unit/Core",
    .testTarget(name: "ClusterModelTests", dependencies: ["ClusterModel", "Repository"]),
    .testTarget(name: "WireFormatTests", dependencies: ["ClusterModel", "WireFormat"]),
    .testTarget(
        name: "RaftTests", dependencies: ["ClusterModel", "Raft", "WireFormat"], exclude: ["Scenarios"]),
    .testTarget(name: "GossipTests", dependencies: ["ClusterModel", "WireFormat", "Gossip"]),
    .testTarget(name: "FailoverTests", dependencies: ["ClusterModel", "Failover", "OperationWire"]),
    .testTarget(name: "KeyCatalogTests", dependencies: ["ClusterModel", "WireFormat", "KeyCatalog"]),
    .testTarget(
        name: "NodeCoreTests",
        dependencies: [
            "EtcdLog", "LogModel", "ClusterModel", "WireFormat", "Raft", "Gossip", "KeyCatalog", "NodeCore",
        ]),
    .testTarget(name: "ManagementModelTests", dependencies: ["ClusterModel", "ManagementModel"]),
    .testTarget(name: "OperationWireTests", dependencies: ["ClusterModel", "OperationWire"]),
    .testTarget(name: "DiversificationTests", dependencies: ["ClusterModel", "Diversification"]),
    .testTarget(name: "SimulationTests", dependencies: ["ClusterSimulator", "NodeCore", "ProviderSimulator"]))

add(
    to: "Tests/Unit/Links",
    .testTarget(
        name: "ClusterTransportTests",
        dependencies: ["CertificateFixture", "ClusterModel", "ClusterTransport", "TransportSecurity"]),
    .testTarget(
        name: "HTTPSSecurityTests",
        dependencies: ["CertificateFixture", "HTTPSSecurity", "TransportSecurity", nioCore, nioSSL]),
    .testTarget(name: "TokenHostLinkTests", dependencies: ["ClusterModel", "WireFormat", "TokenHostLink"]),
    .testTarget(name: "JournalFileTests", dependencies: ["ClusterModel", "JournalFile", "OperationWire"]),
    .testTarget(name: "RingLinkTests", dependencies: ["RingLink", "CSharedMemory"]))

add(
    to: "Tests/Unit/Node",
    .testTarget(
        name: "StorageTests",
        dependencies: [
            "ChildProcess", "ClusterModel", "WireFormat", "Raft", "KeyCatalog", "Storage",
            "storage-crash-driver", .product(name: "GRDB", package: "GRDB.swift"), "Repository",
        ]),
    .testTarget(name: "CardListsTests", dependencies: ["CardLists"]),
    .testTarget(
        name: "CoordinatorTests",
        dependencies: [
            "ClusterModel", "Coordinator", "ManagementModel", "OperationWire", "TransportSecurity", logging,
        ]),
    .testTarget(
        name: "ApplicationGatewayTests",
        dependencies: [
            "ApplicationGateway", "ApplicationLink", "CertificateFixture", "ClusterModel", "COpenSSL",
            "DirectChannel", "OperationWire", "RingLink", "TransportSecurity", logging,
        ]),
    .testTarget(name: "ClusterConfigurationTests", dependencies: ["ClusterModel", "ClusterConfiguration"]),
    .testTarget(name: "SystemdNotifyTests", dependencies: ["SystemdNotify", logging]),
    .testTarget(
        name: "ManagementAPITests",
        dependencies: [
            "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementAPI", "ManagementClient",
            "ManagementFixture", "TransportSecurity", logging, lifecycle, "Repository",
        ]))

add(
    to: "Tests/Unit/Programs",
    .testTarget(
        name: "CommandLineTests",
        dependencies: [
            "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementFixture", "PKCS11",
            "PasswordHash", "TransportSecurity", "hsmcluster", "hsmtokend", "Repository",
        ]))

add(
    to: "Tests/Unit/Repository",
    .testTarget(
        name: "ReferenceTests",
        dependencies: ["ClusterConfiguration", "ManagementModel", "PKCS11Provider", "Repository"]),
    // Names the programs that no other test needs, so that a build of the tests compiles all code.
    .testTarget(
        name: "ScriptTests",
        dependencies: [
            "ChildProcess", "Repository", "hsmcluster-card-search", "hsmcluster-paths",
            "hsmcluster-simulator",
        ]),
    .testTarget(name: "TidyTests", dependencies: ["Repository"] + pinnedOnly))

add(
    to: "Tests/Unit/Support",
    .testTarget(name: "LinearizabilityTests", dependencies: ["ClusterModel", "Linearizability"]),
    .testTarget(name: "ChildProcessTests", dependencies: ["ChildProcess"]))

add(
    to: "Tests/Unit/Token",
    .testTarget(
        name: "SoftwareVaultTests",
        dependencies: ["ClusterModel", "Diversification", "PKCS11", "SoftwareVault"]),
    .testTarget(name: "PKCS11Tests", dependencies: ["PKCS11", "SoftHSMFixture"]),
    .testTarget(
        name: "TokenOperationsTests",
        dependencies: [
            "ChildProcess", "ClusterModel", "Diversification", "PKCS11", "RecoveryKit", "SoftwareVault",
            "TokenOperations", "SoftHSMFixture",
        ]),
    .testTarget(
        name: "TokenHostTests",
        dependencies: [
            "ChildProcess", "ClusterModel", "WireFormat", "Failover", "PKCS11", "TokenHostLink", "TokenHost",
            "OperationWire", "PasswordHash", "RingLink", "TokenOperations", "hsmtokend",
        ]))

add(
    to: "Tests",
    // What a release has stored and promised goes on.
    .testTarget(
        name: "ReleasedTests",
        dependencies: [
            "ClusterConfiguration", "ClusterModel", "EtcdLog", "KeyCatalog", "ManagementAPI",
            "ManagementFixture", "ManagementModel", "OperationWire", "PKCS11", "PKCS11Provider", "Raft",
            "RecoveryKit", "RingLink", "SoftwareVault", "Storage", "TokenHost", "TokenHostLink", "WireFormat",
            "hsmcluster", "hsmtokend",
        ],
        exclude: [
            "0fe2e40", "2e65126", "6117ce2", "e372065a", "record", "README.md", "api.jq", "command-line.jq",
        ]),
    // Tests/Fuzzing/run compiles the same files for libFuzzer.
    .testTarget(
        name: "FuzzingTests",
        dependencies: [
            "EtcdLog", "LogModel", "CardLists", "ClusterConfiguration", "ClusterModel", "ClusterTransport",
            "Gossip", "KeyCatalog", "ManagementModel", "NodeCore", "OperationWire", "Raft", "TokenHostLink",
            "TransportSecurity", "WireFormat",
        ], path: "Tests/Fuzzing", exclude: ["run", "corpus", "dictionaries", "Support/EntryPoint.swift"]),
    .testTarget(
        name: "ClusterTests",
        dependencies: [
            "ChildProcess", "COpenSSL", "ClusterModel", "ManagementModel", "ManagementClient",
            "OperationWire", "Linearizability", "Repository", "hsmclusterd", "hsmtokend", "hsmcluster",
            "hsmcluster-bench",
        ]))

// The Windows provider compiles these as Embedded Swift, where each file must import what it uses. Every other build
// applies the same rule, so that a missing import is reported early.
let builtForWindows: [String] = [
    "ClusterModel", "OperationWire", "Failover", "TransportSecurity", "ApplicationLink", "PKCS11Provider",
]
// Large modules outside the path of PKCS#11 calls. Less inlining shortens their compilation.
let optimizedForSize: [String] = ["ClusterConfiguration", "ManagementModel", "hsmcluster"]
// These run clusters for hours of virtual time. Optimizing other test code takes longer than running it.
let optimizedTests: [String] = [
    "ClusterSimulator", "Linearizability", "hsmcluster-simulator", "FailoverTests", "GossipTests",
    "ProviderSimulator",
]
for target in package.targets where [.regular, .executable, .test].contains(target.type) {
    let path: String = target.path ?? ""
    var release: [String] = []
    if optimizedForSize.contains(target.name) { release = ["-Osize"] }
    // The packaged benchmark contains ChildProcess.
    if path.hasPrefix("Tests/") && !(optimizedTests + ["ChildProcess"]).contains(target.name) {
        release = ["-Onone", "-no-emit-module-separately-wmo"]
    }
    // One release build serves the unit tests and the package: `swift test -c release` would compile everything again.
    if path.hasPrefix("Sources/") || path.hasPrefix("Tests/Support/") { release.append("-enable-testing") }
    target.swiftSettings = [.unsafeFlags(release, .when(configuration: .release))]
    if builtForWindows.contains(target.name) {
        target.swiftSettings?.append(.enableUpcomingFeature("MemberImportVisibility"))
    }
    if target.isTest { target.dependencies.append("TestSelection") }
    // Every edit is followed by linking, which takes the default linker several times as long.
    target.linkerSettings = (target.linkerSettings ?? []) + [.unsafeFlags(["-use-ld=lld"])]
}

// `swift build --product` takes one name, and consecutive builds leave processors idle at the end of each. So
// build_products (cluster/local/packages.sh) lists products in this variable, and the package then contains only those.
if let names = Context.environment["HSMCLUSTER_PRODUCTS"]?.split(separator: " ").map(String.init) {
    package.products.removeAll { !names.contains($0.name) }
    var needed: Set<String> = []
    var pending = names.flatMap { name in
        (package.products.first { $0.name == name } as? Product.Library)?.targets ?? [name]
    }
    while let name = pending.popLast() {
        guard needed.insert(name).inserted else { continue }
        guard let target = package.targets.first(where: { $0.name == name }) else {
            fatalError("HSMCLUSTER_PRODUCTS: no product or target is named \(name)")
        }
        for case .byNameItem(let dependency, _) in target.dependencies { pending.append(dependency) }
    }
    // A test target, which is not built, names the packages of the omitted targets to prevent warnings about them.
    var external: [String: Target.Dependency] = [:]
    for dependency in package.targets.flatMap(\.dependencies) {
        if case .productItem(let name, _, _, _) = dependency { external[name] = dependency }
    }
    package.targets.removeAll { !needed.contains($0.name) && $0.type != .plugin }
    package.targets.append(
        .testTarget(
            name: "TidyTests", dependencies: external.sorted { $0.key < $1.key }.map(\.value),
            path: "Tests/Unit/Repository/TidyTests"))
}
