// What the folders of Sources promise (Package.swift draws them): upper floors import lower ones only, and each foreign
// library has a home, outside of which nobody depends on it.

enum FloorPlan {
    /// The folders, lowest first. Those of one floor do not import each other.
    static let floors: [Set<String>] = [
        ["C"], ["Core"], ["Links"], ["Node", "Token", "Clients"], ["Programs"],
    ]

    static func floor(of folder: String) -> Int? { floors.firstIndex { $0.contains(folder) } }

    /// Modules of the system and of other packages that a folder's targets may import.
    static let foreign: [String: Set<String>] = [
        // Atomics only: the shared router counts for many threads.
        "Core": ["Synchronization"],
        // CProcess: the C library's calls for processes that Swift cannot import as they are.
        "Links": [
            "Glibc", "CProcess", "Dispatch", "NIOCore", "NIOEmbedded", "NIOPosix", "NIOSSL", "NIOTLS",
            "Synchronization",
        ],
        "Token": ["Glibc", "CProcess", "Dispatch", "Logging", "Synchronization"],
    ]

    /// Targets in whose processes others live: guests in an application, without Foundation, Dispatch or concurrency.
    static let guests: Set<String> = [
        "PKCS11Provider", "ApplicationLink", "JournalFile", "RingLink", "TransportSecurity",
    ]

    /// The targets that make a library safe or hide it; nobody else imports it.
    static let soleImporters: [String: Set<String>] = [
        "CP11Kit": ["PKCS11"],
        "CCryptoki": ["PKCS11Provider"],
        // TLS, ciphers and certificates.
        "COpenSSL": ["TransportSecurity", "SoftwareVault", "RecoveryKit", "CertificateAuthority"],
        "CSHA256": ["ClusterModel"],
        "CGFShare": ["RecoveryKit"],
        "CCrypt": ["PasswordHash"],
        "CSharedMemory": ["RingLink"],
        "CPCSC": ["CardReaders"],
        "CSpreadsheet": ["CardLists"],
        "CSystemd": ["SystemdNotify"],
        "GRDB": ["Storage"],
        "Yams": ["ClusterConfiguration"],
        "Hummingbird": ["ManagementAPI"],
    ]
}
