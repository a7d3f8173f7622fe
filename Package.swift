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
// The build enforces the lists below with --explicit-target-dependency-import-check error. TidyTests checks the layers.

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
        .package(url: "https://github.com/hummingbird-project/hummingbird", exact: "2.28.1"),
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
    targets: [
        .target(name: "ClusterModel", dependencies: ["CSHA256"], path: "Sources/Core/ClusterModel"),
        .target(name: "WireFormat", dependencies: ["ClusterModel"], path: "Sources/Core/WireFormat"),
        .target(
            name: "LogModel", dependencies: ["ClusterModel", "WireFormat"], path: "Sources/Core/LogModel"),
        .target(
            name: "Raft", dependencies: ["ClusterModel", "LogModel", "WireFormat"], path: "Sources/Core/Raft"),
        .target(name: "Gossip", dependencies: ["ClusterModel", "WireFormat"], path: "Sources/Core/Gossip"),
        .target(
            name: "Failover", dependencies: ["ClusterModel", "OperationWire"], path: "Sources/Core/Failover"),
        .target(
            name: "KeyCatalog", dependencies: ["ClusterModel", "LogModel", "WireFormat"],
            path: "Sources/Core/KeyCatalog"),
        .target(
            name: "NodeCore",
            dependencies: [
                "ClusterModel", "WireFormat", "LogModel", "Raft", "Gossip", "KeyCatalog", "Failover",
            ],
            path: "Sources/Core/NodeCore"),
        .target(
            name: "EtcdLog",
            dependencies: ["ClusterModel", "WireFormat", "LogModel", "KeyCatalog", "NodeCore"],
            path: "Sources/Core/EtcdLog"),
        .target(
            name: "ManagementModel", dependencies: ["ClusterModel"],
            path: "Sources/Core/ManagementModel"),
        .target(
            name: "OperationWire", dependencies: ["ClusterModel"], path: "Sources/Core/OperationWire"),
        .target(
            name: "Diversification", dependencies: ["ClusterModel"], path: "Sources/Core/Diversification"),
        .target(name: "Linearizability", path: "Tests/Support/Linearizability"),
        .systemLibrary(
            name: "CP11Kit", path: "Sources/C/CP11Kit", pkgConfig: "p11-kit-1",
            providers: [.apt(["libp11-kit-dev"])]),
        .systemLibrary(name: "CCryptoki", path: "Sources/C/CCryptoki", providers: [.apt(["libp11-kit-dev"])]),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/C/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CSystemd", path: "Sources/C/CSystemd", pkgConfig: "libsystemd",
            providers: [.apt(["libsystemd-dev"])]),
        .systemLibrary(name: "CCrypt", path: "Sources/C/CCrypt", providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(name: "CGFShare", path: "Sources/C/CGFShare", providers: [.apt(["libgfshare-dev"])]),
        .systemLibrary(name: "CSHA256", path: "Sources/C/CSHA256", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CProcess", path: "Sources/C/CProcess"),
        .systemLibrary(name: "CSharedMemory", path: "Sources/C/CSharedMemory"),
        .systemLibrary(name: "CPCSC", path: "Sources/C/CPCSC"),
        .systemLibrary(
            name: "CSpreadsheet", path: "Sources/C/CSpreadsheet",
            providers: [.apt(["libzip-dev", "libexpat1-dev"])]),
        .target(
            name: "CardLists", dependencies: ["CSpreadsheet", "ClusterModel", "ManagementModel"],
            path: "Sources/Node/CardLists"),
        .target(name: "RingLink", dependencies: ["CSharedMemory"], path: "Sources/Links/RingLink"),
        .target(
            name: "PKCS11", dependencies: ["CP11Kit", "ClusterModel", "RingLink"],
            path: "Sources/Token/PKCS11"),
        .target(
            name: "PasswordHash", dependencies: ["CCrypt", "PKCS11"], path: "Sources/Token/PasswordHash"),
        .target(
            name: "SoftwareVault", dependencies: ["ClusterModel", "Diversification", "COpenSSL", "PKCS11"],
            path: "Sources/Token/SoftwareVault"),
        .target(
            name: "RecoveryKit",
            dependencies: ["CGFShare", "COpenSSL", "ClusterModel", "PKCS11", "SoftwareVault"],
            path: "Sources/Token/RecoveryKit"),
        .target(
            name: "Storage",
            dependencies: [
                "ClusterModel", "WireFormat", "LogModel", "KeyCatalog",
                .product(name: "GRDB", package: "GRDB.swift"),
            ], path: "Sources/Node/Storage"),
        .target(
            name: "TransportSecurity", dependencies: ["ClusterModel", "COpenSSL"],
            path: "Sources/Links/TransportSecurity"),
        .target(
            name: "HTTPSSecurity",
            dependencies: [
                "TransportSecurity", nioCore, nioPosix, nioSSL,
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOTLS", package: "swift-nio"),
            ],
            path: "Sources/Links/HTTPSSecurity"),
        .target(
            name: "ClusterTransport", dependencies: ["ClusterModel", "TransportSecurity"],
            path: "Sources/Links/ClusterTransport"),
        .target(
            name: "ApplicationLink",
            dependencies: ["ClusterModel", "OperationWire", "RingLink", "TransportSecurity"],
            path: "Sources/Links/ApplicationLink"),
        .target(
            name: "DirectChannel",
            dependencies: ["ApplicationLink", "OperationWire", "RingLink", "TransportSecurity"],
            path: "Sources/Links/DirectChannel"),
        .target(
            name: "TokenHostLink",
            dependencies: ["ClusterModel", "WireFormat", "CProcess"],
            path: "Sources/Links/TokenHostLink"),
        .target(
            name: "ClusterConfiguration",
            dependencies: [
                "ClusterModel", "Failover", .product(name: "Yams", package: "Yams"),
            ], path: "Sources/Node/ClusterConfiguration"),
        // Separate, so that the token host and the configuration do not depend on ManagementModel.
        .target(
            name: "ModuleDiscovery",
            dependencies: ["ClusterConfiguration", "ManagementModel", "TokenHostLink"],
            path: "Sources/Node/ModuleDiscovery"),
        .target(
            name: "SystemdNotify", dependencies: ["CSystemd", logging], path: "Sources/Node/SystemdNotify"),
        .target(
            name: "TokenOperations",
            dependencies: ["ClusterModel", "Diversification", "PKCS11", "SoftwareVault"],
            path: "Sources/Token/TokenOperations"),
        .target(
            name: "TokenHost",
            dependencies: [
                "ClusterModel", "WireFormat", "Failover", "TokenHostLink", "PKCS11", "TokenOperations",
                "CProcess", "OperationWire", "PasswordHash", "RingLink", "SoftwareVault", "DirectChannel",
                "TransportSecurity",
            ], path: "Sources/Token/TokenHost"),
        .target(
            name: "ApplicationGateway",
            dependencies: [
                "ApplicationLink", "ClusterModel", "OperationWire", "RingLink", "TransportSecurity", logging,
            ], path: "Sources/Node/ApplicationGateway"),
        .target(
            name: "EtcdClient",
            dependencies: [
                "ClusterModel", "ClusterConfiguration", "EtcdLog", "HTTPSSecurity", "TransportSecurity",
                asyncHTTPClient, nioCore, nioPosix, nioHTTP1, nioSSL,
            ], path: "Sources/Node/EtcdClient"),
        .target(
            name: "Coordinator",
            dependencies: [
                "EtcdLog", "ModuleDiscovery",
                "ClusterModel", "NodeCore", "LogModel", "Gossip", "KeyCatalog", "ManagementModel", "Storage",
                "ClusterTransport", "TokenHostLink", "OperationWire", "ClusterConfiguration",
                "Diversification", "Failover", "RingLink", "TransportSecurity", "ApplicationGateway",
                "WireFormat", "ApplicationLink",
                logging,
            ], path: "Sources/Node/Coordinator"),
        .target(
            name: "ManagementAPI",
            dependencies: [
                "CardLists", "HTTPSSecurity",
                "ClusterModel", "ManagementModel", "TransportSecurity",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "HummingbirdCore", package: "hummingbird"),
                .product(name: "NIOHTTPTypes", package: "swift-nio-extras"),
                logging, lifecycle, httpTypes, nioCore, nioPosix, nioSSL,
            ], path: "Sources/Node/ManagementAPI", plugins: ["EmbedFiles"]),
        // The console's files, as string literals.
        .plugin(name: "EmbedFiles", capability: .buildTool(), path: "Sources/Node/EmbedFiles"),
        .target(
            name: "ManagementClient",
            dependencies: [
                "ClusterModel", "HTTPSSecurity", "ManagementModel", "TransportSecurity", asyncHTTPClient,
                nioCore, nioPosix, nioHTTP1, nioSSL,
            ], path: "Sources/Clients/ManagementClient"),
        // Smart cards in this machine's readers.
        .target(
            name: "CardReaders",
            dependencies: ["CPCSC", "ClusterModel", "ManagementClient", "ManagementModel"],
            path: "Sources/Clients/CardReaders"),
        .target(
            name: "CertificateAuthority", dependencies: ["COpenSSL", "ClusterModel"],
            path: "Sources/Clients/CertificateAuthority"),
        .target(
            name: "PKCS11Provider",
            dependencies: [
                "ApplicationLink", "CCryptoki", "ClusterModel", "Failover", "OperationWire", "RingLink",
                "TransportSecurity",
            ], path: "Sources/Clients/PKCS11Provider",
            // A name lookup may still be running when the application unloads the library.
            linkerSettings: [.unsafeFlags(["-Xlinker", "-znodelete"])]),
        .executableTarget(
            name: "hsmclusterd",
            dependencies: [
                "ClusterModel", "ClusterConfiguration", "Coordinator", "EtcdClient", "HTTPSSecurity",
                "ManagementAPI",
                "ManagementModel", "PasswordHash", "PKCS11", "SystemdNotify", "TransportSecurity", "CProcess",
                arguments, logging, lifecycle, nioCore,
            ], path: "Sources/Programs/hsmclusterd"),
        .executableTarget(
            name: "hsmtokend", dependencies: ["TokenHost", "TokenHostLink"],
            path: "Sources/Programs/hsmtokend"),
        .executableTarget(
            name: "hsmcluster",
            dependencies: [
                "CardLists", "CardReaders", "CertificateAuthority", "ClusterModel", "ClusterConfiguration",
                "CProcess", "Failover",
                "ManagementModel", "ModuleDiscovery",
                "ManagementClient", "OperationWire", "PKCS11", "PasswordHash", "RecoveryKit", "RingLink",
                "TokenHostLink", "TokenOperations",
                "TransportSecurity",
                arguments,
            ], path: "Sources/Programs/hsmcluster"),

        // Test support: whole clusters in virtual time, with faulty networks, disks, processes and HSMs.
        .target(
            name: "ClusterSimulator",
            dependencies: [
                "ClusterModel", "WireFormat", "Raft", "Gossip", "KeyCatalog", "NodeCore", "Linearizability",
                "Failover", "OperationWire",
            ], path: "Tests/Support/ClusterSimulator"),
        .executableTarget(
            name: "hsmcluster-simulator", dependencies: ["ClusterSimulator", arguments],
            path: "Tests/Support/hsmcluster-simulator"),
        .executableTarget(
            name: "hsmcluster-bench",
            dependencies: [
                "ChildProcess", "ClusterModel", "ManagementModel", "ManagementClient", "OperationWire",
                "PKCS11",
                "TokenHostLink", "TransportSecurity", arguments, asyncHTTPClient, nioCore, nioPosix, nioSSL,
                .product(name: "Histogram", package: "hdrhistogram-swift"),
            ], path: "benchmarks/Sources/hsmcluster-bench"),
        // Hot paths alone, for benchmarks/instructions.
        .executableTarget(
            name: "hsmcluster-paths",
            dependencies: ["ClusterModel", "Failover", "NodeCore", "OperationWire", "Raft", arguments],
            path: "benchmarks/Sources/hsmcluster-paths"),
        .executableTarget(
            name: "hsmcluster-card-search", dependencies: ["ClusterModel", "KeyCatalog"],
            path: "benchmarks/Sources/hsmcluster-card-search"),
        // What StorageTests kills at every write.
        .executableTarget(
            name: "storage-crash-driver", dependencies: ["ClusterModel", "KeyCatalog", "Raft", "Storage"],
            path: "Tests/Support/StorageCrashDriver"),
        .target(
            name: "CertificateFixture", dependencies: ["ChildProcess", "TransportSecurity"],
            path: "Tests/Support/CertificateFixture"),
        .target(name: "ChildProcess", dependencies: ["CProcess"], path: "Tests/Support/ChildProcess"),
        .target(name: "Repository", path: "Tests/Support/Repository"),
        .target(name: "SoftHSMFixture", dependencies: ["PKCS11"], path: "Tests/Support/SoftHSMFixture"),
        .target(name: "FaultyModule", dependencies: ["CP11Kit"], path: "Tests/Support/FaultyModule"),
        .target(
            name: "ManagementFixture",
            dependencies: [
                "ChildProcess", "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementAPI",
                "TransportSecurity",
                logging, lifecycle,
            ],
            path: "Tests/Support/ManagementFixture"),

        // Unit tests: one target per module, in the same layer under Tests/Unit.
        .testTarget(
            name: "ClusterModelTests", dependencies: ["ClusterModel", "Repository"],
            path: "Tests/Unit/Core/ClusterModelTests"),
        .testTarget(
            name: "WireFormatTests", dependencies: ["ClusterModel", "WireFormat"],
            path: "Tests/Unit/Core/WireFormatTests"),
        .testTarget(
            name: "RaftTests", dependencies: ["ClusterModel", "Raft", "WireFormat"],
            path: "Tests/Unit/Core/RaftTests", exclude: ["Scenarios"]),
        .testTarget(
            name: "GossipTests", dependencies: ["ClusterModel", "WireFormat", "Gossip"],
            path: "Tests/Unit/Core/GossipTests"),
        .testTarget(
            name: "FailoverTests", dependencies: ["ClusterModel", "Failover", "OperationWire"],
            path: "Tests/Unit/Core/FailoverTests"),
        .testTarget(
            name: "KeyCatalogTests", dependencies: ["ClusterModel", "WireFormat", "KeyCatalog"],
            path: "Tests/Unit/Core/KeyCatalogTests"),
        .testTarget(
            name: "NodeCoreTests",
            dependencies: [
                "EtcdLog", "LogModel", "ClusterModel", "WireFormat", "Raft", "Gossip", "KeyCatalog",
                "NodeCore",
            ], path: "Tests/Unit/Core/NodeCoreTests"),
        .testTarget(
            name: "ManagementModelTests", dependencies: ["ClusterModel", "ManagementModel"],
            path: "Tests/Unit/Core/ManagementModelTests"),
        .testTarget(
            name: "OperationWireTests", dependencies: ["ClusterModel", "OperationWire"],
            path: "Tests/Unit/Core/OperationWireTests"),
        .testTarget(
            name: "DiversificationTests", dependencies: ["ClusterModel", "Diversification"],
            path: "Tests/Unit/Core/DiversificationTests"),
        .testTarget(
            name: "SoftwareVaultTests",
            dependencies: ["ClusterModel", "Diversification", "PKCS11", "SoftwareVault"],
            path: "Tests/Unit/Token/SoftwareVaultTests"),
        .testTarget(
            name: "LinearizabilityTests", dependencies: ["ClusterModel", "Linearizability"],
            path: "Tests/Unit/Support/LinearizabilityTests"),
        .testTarget(
            name: "PKCS11Tests", dependencies: ["PKCS11", "SoftHSMFixture"],
            path: "Tests/Unit/Token/PKCS11Tests"),
        .testTarget(
            name: "StorageTests",
            dependencies: [
                "ChildProcess", "ClusterModel", "WireFormat", "Raft", "KeyCatalog", "Storage",
                "storage-crash-driver",
                .product(name: "GRDB", package: "GRDB.swift"), "Repository",
            ], path: "Tests/Unit/Node/StorageTests"),
        .testTarget(
            name: "ClusterTransportTests",
            dependencies: ["CertificateFixture", "ClusterModel", "ClusterTransport", "TransportSecurity"],
            path: "Tests/Unit/Links/ClusterTransportTests"),
        .testTarget(
            name: "HTTPSSecurityTests",
            dependencies: [
                "CertificateFixture", "HTTPSSecurity", "TransportSecurity", nioCore, nioSSL,
            ], path: "Tests/Unit/Links/HTTPSSecurityTests"),
        .testTarget(
            name: "CertificateAuthorityTests",
            dependencies: ["CertificateAuthority", "ClusterModel", "TransportSecurity"],
            path: "Tests/Unit/Clients/CertificateAuthorityTests"),
        .testTarget(
            name: "CardListsTests", dependencies: ["CardLists"], path: "Tests/Unit/Node/CardListsTests"),
        .testTarget(
            name: "CoordinatorTests",
            dependencies: ["ClusterModel", "Coordinator", "ManagementModel", "TransportSecurity", logging],
            path: "Tests/Unit/Node/CoordinatorTests"),
        .testTarget(
            name: "ApplicationGatewayTests",
            dependencies: [
                "ApplicationGateway", "ApplicationLink", "CertificateFixture", "ClusterModel",
                "COpenSSL", "DirectChannel",
                "OperationWire", "RingLink", "TransportSecurity", logging,
            ], path: "Tests/Unit/Node/ApplicationGatewayTests"),
        .testTarget(
            name: "TokenHostLinkTests", dependencies: ["ClusterModel", "WireFormat", "TokenHostLink"],
            path: "Tests/Unit/Links/TokenHostLinkTests"),
        .testTarget(
            name: "ClusterConfigurationTests", dependencies: ["ClusterModel", "ClusterConfiguration"],
            path: "Tests/Unit/Node/ClusterConfigurationTests"),
        .testTarget(
            name: "SystemdNotifyTests", dependencies: ["SystemdNotify", logging],
            path: "Tests/Unit/Node/SystemdNotifyTests"),
        .testTarget(
            name: "TokenOperationsTests",
            dependencies: [
                "ChildProcess", "ClusterModel", "Diversification", "PKCS11", "TokenOperations",
                "SoftHSMFixture",
            ], path: "Tests/Unit/Token/TokenOperationsTests"),
        .testTarget(
            name: "TokenHostTests",
            dependencies: [
                "ChildProcess", "ClusterModel", "WireFormat", "Failover", "PKCS11", "TokenHostLink",
                "TokenHost",
                "OperationWire", "PasswordHash",
                "RingLink", "hsmtokend",
            ], path: "Tests/Unit/Token/TokenHostTests"),
        .testTarget(
            name: "ManagementAPITests",
            dependencies: [
                "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementAPI", "ManagementClient",
                "ManagementFixture", "TransportSecurity", logging, lifecycle, "Repository",
            ], path: "Tests/Unit/Node/ManagementAPITests"),
        .testTarget(
            name: "PKCS11ProviderTests",
            dependencies: [
                "CCryptoki", "ClusterModel", "Failover", "OperationWire", "PKCS11Provider", "RingLink",
            ], path: "Tests/Unit/Clients/PKCS11ProviderTests"),
        .testTarget(
            name: "CommandLineTests",
            dependencies: [
                "CertificateFixture", "ClusterModel", "ManagementModel", "ManagementFixture", "PKCS11",
                "PasswordHash", "TransportSecurity", "hsmcluster", "hsmtokend", "Repository",
            ], path: "Tests/Unit/Programs/CommandLineTests"),
        .testTarget(
            name: "RingLinkTests", dependencies: ["RingLink", "CSharedMemory"],
            path: "Tests/Unit/Links/RingLinkTests"),
        .testTarget(
            name: "SimulationTests", dependencies: ["ClusterSimulator", "NodeCore"],
            path: "Tests/Unit/Core/SimulationTests"),
        // What a release has stored and promised goes on.
        .testTarget(
            name: "ReleasedTests",
            dependencies: [
                "ClusterConfiguration", "ClusterModel", "EtcdLog", "KeyCatalog", "ManagementAPI",
                "ManagementFixture", "ManagementModel", "OperationWire", "PKCS11", "PKCS11Provider", "Raft",
                "RecoveryKit", "RingLink", "SoftwareVault", "Storage", "TokenHost", "TokenHostLink",
                "WireFormat", "hsmcluster", "hsmtokend",
            ],
            exclude: ["0fe2e40", "2e65126", "6117ce2", "record", "README.md", "api.jq", "command-line.jq"]),
        .testTarget(
            name: "ReferenceTests",
            dependencies: ["ClusterConfiguration", "ManagementModel", "PKCS11Provider", "Repository"],
            path: "Tests/Unit/Repository/ReferenceTests"),
        // Tests/Fuzzing/run compiles the same files for libFuzzer.
        .testTarget(
            name: "FuzzingTests",
            dependencies: [
                "EtcdLog", "LogModel", "CardLists",
                "ClusterConfiguration", "ClusterModel", "ClusterTransport", "Gossip", "KeyCatalog",
                "ManagementModel", "NodeCore", "OperationWire", "Raft", "TokenHostLink", "TransportSecurity",
                "WireFormat",
            ],
            path: "Tests/Fuzzing",
            exclude: ["run", "corpus", "dictionaries", "Support/EntryPoint.swift"]),
        .testTarget(
            name: "ChildProcessTests", dependencies: ["ChildProcess"],
            path: "Tests/Unit/Support/ChildProcessTests"),
        .testTarget(
            name: "ScriptTests", dependencies: ["ChildProcess", "Repository"],
            path: "Tests/Unit/Repository/ScriptTests"),
        .testTarget(
            name: "TidyTests", dependencies: ["Repository"] + pinnedOnly,
            path: "Tests/Unit/Repository/TidyTests"),
        .testTarget(
            name: "ClusterTests",
            dependencies: [
                "ChildProcess", "COpenSSL", "ClusterModel", "ManagementModel", "ManagementClient",
                "OperationWire",
                "Linearizability", "Repository", "hsmclusterd", "hsmtokend", "hsmcluster", "hsmcluster-bench",
            ]),
    ],
    swiftLanguageModes: [.v6]
)

// These targets run clusters for hours of virtual time. Tests/run sets the variable, so that its debug build optimizes
// them and Core. Other debug builds do not pay for that.
let optimizesCore = Context.environment["HSMCLUSTER_OPTIMIZE_CORE"] != nil
let inVirtualTime = ["ClusterSimulator", "Linearizability", "FailoverTests", "GossipTests", "NodeCoreTests"]
// The Windows provider compiles these as Embedded Swift, where each file must import what it uses. Only Tests/release
// builds it, so every other build applies the same rule.
let builtForWindows = [
    "ClusterModel", "OperationWire", "Failover", "TransportSecurity", "ApplicationLink", "PKCS11Provider",
]
for target in package.targets where [.regular, .executable, .test].contains(target.type) {
    var debug: [String] = []
    var release: [String] = []
    if inVirtualTime.contains(target.name) || target.path?.hasPrefix("Sources/Core/") == true {
        if optimizesCore { debug = ["-O", "-assert-config", "Debug"] }
    } else if target.isTest {
        release = ["-Onone"]
    }
    // One release build serves the unit tests and the package: `swift test -c release` would compile everything again.
    if target.path?.hasPrefix("Sources/") == true || target.path?.hasPrefix("Tests/Support/") == true {
        release.append("-enable-testing")
    }
    target.swiftSettings = [
        .unsafeFlags(debug, .when(configuration: .debug)),
        .unsafeFlags(release, .when(configuration: .release)),
    ]
    if builtForWindows.contains(target.name) {
        target.swiftSettings?.append(.enableUpcomingFeature("MemberImportVisibility"))
    }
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
