// What a node publishes for the applications of its machine: which endpoints there are and where their token hosts
// listen, which keys an application may see and on which endpoints a verified replica stands. It is a file, so that
// it stays valid when the node is stopped: the data path never waits for the control path. It holds no secrets.

import ClusterModel

/// The view of the cluster that applications work with.
package struct Directory: Hashable, Sendable {
    /// Grows with every change; also in the pulse page, which tells readers to read again. See `epoch(after:applied:)`.
    package var epoch: UInt64
    package var clusterName: String
    /// CK_TOKEN_INFO's label, at most 32 bytes.
    package var tokenLabel: String
    /// CK_TOKEN_INFO's serial number, at most 16 bytes; derived from the cluster's name, so it never changes.
    package var tokenSerialNumber: String
    /// How long an operation may take when the application does not say, in milliseconds (2,000).
    package var deadlineMilliseconds: UInt32
    /// How long one endpoint is waited for before a second one is asked, in milliseconds (300).
    package var hedgeMilliseconds: UInt32
    /// True when applications have to log in before they may use keys.
    package var loginRequired: Bool
    /// In ascending order of names.
    package var endpoints: [Endpoint]
    /// The mechanisms that all endpoints in service have, in ascending order, each with the narrowest key sizes and the
    /// flags common to all.
    package var mechanisms: [MechanismDescription]
    /// All mechanisms that any endpoint in service has, in ascending order, and who has them; empty where all have the
    /// same.
    package var offers: [Offer]
    package var keys: KeyTable
    /// Nil in the directory of a node that does not relay calls.
    package var topology: RouteTopology?
    /// Includes the default partition only if its private objects are omitted from `keys`.
    package var slots: [Slot] = []
    /// The public objects of those other partitions that list them.
    package var partitionObjects: KeyTable = []
    /// Nil in the directory of an older node, whose cluster checks no results.
    package var resultChecks: ResultChecks?
    /// The definitions in force. Nil in the directory of an older node, whose token hosts lack the general encoding.
    package var vendorMechanisms: [VendorMechanism]?
    /// What new session keys get. Empty in the directory of an older node.
    package var templateDefaults: TemplateDefaults = TemplateDefaults()

    /// A mechanism that some endpoints have, with the widest key sizes and all flags.
    package struct Offer: Hashable, Sendable {
        package var mechanism: MechanismDescription
        /// Their positions in `Directory.endpoints`.
        package var endpoints: [UInt32]
        package init(mechanism: MechanismDescription, endpoints: [UInt32]) {
            self.mechanism = mechanism
            self.endpoints = endpoints
        }
    }

    /// An endpoint as applications reach it.
    package struct Endpoint: Hashable, Sendable {
        /// Whether operations go there.
        package enum Service: UInt8, Hashable, Sendable {
            /// It takes its share.
            case inService = 1
            /// It is used when no endpoint in service can be.
            case standby
            /// It is not used.
            case out
        }
        /// Its name in the configuration.
        package var name: String
        /// Whether operations go there.
        package var service: Service
        /// Its share, 1 at least.
        package var weight: UInt32
        /// Lower numbers first.
        package var priority: UInt32
        /// The most operations at once; 0 for no limit.
        package var concurrencyLimit: UInt32
        /// The path of its token host's data socket on this machine; empty when there is none here.
        package var socketPath: String
        /// Its failure table: the vendor's name and lines of overrides (see `Failover.FailureTable`).
        package var failureVendor: String
        /// Lines of overrides.
        package var failureOverrides: String
        /// The log index at which the publishing node has last seen it return to service, or 0.
        package var returnIndex: UInt64 = 0
        /// Equal for HSMs with the same module, firmware, mechanisms and restrictions; 0 if unknown.
        package var make: UInt64 = 0
        /// Lower for an HSM that was measured earlier; the highest value if it has not been.
        package var rank: UInt64 = .max
        /// False if its make could generate some session key itself that it cannot receive from another HSM.
        package var importsKeys: Bool = true
        /// It has shown that it lets applications read the value of a key that is not sensitive.
        package var revealsKeys: Bool = false
        /// False if it lists no mechanism that wraps, unwraps or derives, so that no call has two keys.
        package var combinesKeys: Bool = true
        /// Equal for HSMs that pad CKM_AES_KEY_WRAP_PAD alike, and less than 32. 0 if the HSM lacks the mechanism.
        package var paddingGroup: UInt8 = 0
        /// Those of the cluster if it refuses keys that wrap and decrypt.
        package var defaultUseLimits: DefaultUseLimits = DefaultUseLimits()
        /// Nil if unknown.
        package var parity: ParityConvention?
        /// The uses that it has refused in trials.
        package var capabilities: [KeyCapabilities] = []

        package init(
            name: String, service: Service, weight: UInt32 = 1, priority: UInt32 = 0,
            concurrencyLimit: UInt32 = 0, socketPath: String, failureVendor: String = "standard",
            failureOverrides: String = ""
        ) {
            self.name = name
            self.service = service
            self.weight = weight
            self.priority = priority
            self.concurrencyLimit = concurrencyLimit
            self.socketPath = socketPath
            self.failureVendor = failureVendor
            self.failureOverrides = failureOverrides
        }
    }

    /// A key object of the cluster as applications see it.
    package struct Key: Hashable, Sendable {
        /// One replica that has been verified.
        package struct Replica: Hashable, Sendable {
            /// The endpoint's position in `Directory.endpoints`.
            package var endpoint: UInt32
            /// CKA_ID there.
            package var identifier: [UInt8]
            package init(endpoint: UInt32, identifier: [UInt8]) {
                self.endpoint = endpoint
                self.identifier = identifier
            }
        }

        /// What may be done with the key, and what may be told of it. Each bit is one CKA_ attribute.
        package struct Flags: OptionSet, Hashable, Sendable {
            package var rawValue: UInt32
            /// Wraps the bits.
            package init(rawValue: UInt32) { self.rawValue = rawValue }
            /// CKA_ENCRYPT.
            package static let encrypt = Flags(rawValue: 1 << 0)
            /// CKA_DECRYPT.
            package static let decrypt = Flags(rawValue: 1 << 1)
            /// CKA_SIGN.
            package static let sign = Flags(rawValue: 1 << 2)
            /// CKA_VERIFY.
            package static let verify = Flags(rawValue: 1 << 3)
            /// CKA_WRAP.
            package static let wrap = Flags(rawValue: 1 << 4)
            /// CKA_UNWRAP.
            package static let unwrap = Flags(rawValue: 1 << 5)
            /// CKA_DERIVE.
            package static let derive = Flags(rawValue: 1 << 6)
            /// CKA_SIGN_RECOVER.
            package static let signRecover = Flags(rawValue: 1 << 7)
            /// CKA_VERIFY_RECOVER.
            package static let verifyRecover = Flags(rawValue: 1 << 8)
            /// CKA_PRIVATE: seen by logged-in applications only.
            package static let isPrivate = Flags(rawValue: 1 << 9)
            /// CKA_SENSITIVE.
            package static let sensitive = Flags(rawValue: 1 << 10)
            /// CKA_EXTRACTABLE, as applications see it.
            package static let extractable = Flags(rawValue: 1 << 11)
            /// CKA_LOCAL.
            package static let local = Flags(rawValue: 1 << 12)
            /// CKA_ALWAYS_SENSITIVE.
            package static let alwaysSensitive = Flags(rawValue: 1 << 13)
            /// CKA_NEVER_EXTRACTABLE.
            package static let neverExtractable = Flags(rawValue: 1 << 14)
            /// CKA_TRUSTED.
            package static let trusted = Flags(rawValue: 1 << 15)
            /// The key exists, but all its replicas are damaged. A CMS that did not find it would use an older one.
            package static let damaged = Flags(rawValue: 1 << 16)
            /// No HSM with the cluster's padding of CKM_AES_KEY_WRAP_PAD has the key or is going to receive it.
            package static let otherPadding: Flags = Flags(rawValue: 1 << 17)

            package static let uses: [(attribute: UInt64, flag: Flags)] = [
                (CKA.ENCRYPT, .encrypt), (CKA.DECRYPT, .decrypt), (CKA.WRAP, .wrap),
                (CKA.UNWRAP, .unwrap), (CKA.SIGN, .sign), (CKA.SIGN_RECOVER, .signRecover),
                (CKA.VERIFY, .verify), (CKA.VERIFY_RECOVER, .verifyRecover), (CKA.DERIVE, .derive),
            ]
        }

        /// Stable number of this object, never used for another one; the application's object handle is made of
        /// it. From 1 to `DirectoryLimits.keyNumber`.
        package var number: UInt64
        /// CKO_ class.
        package var objectClass: UInt64
        /// CKK_ type (of a certificate: CKC_).
        package var keyType: UInt64
        /// CKA_LABEL.
        package var label: String
        /// CKA_ID as applications see it: the same on all machines.
        package var identifier: [UInt8]
        /// CKA_VALUE_LEN in bytes for secret keys; the modulus in bits for RSA; 0 where neither applies.
        package var length: UInt64
        /// What may be done with it.
        package var flags: Flags
        /// Further attributes that may be told: CKA_MODULUS, CKA_EC_PARAMS, a certificate's CKA_VALUE.
        package var attributes: [Attribute]
        /// In the order of their endpoints. A key without a replica in service is still listed.
        package var replicas: [Replica]
        /// Encoded only for `Directory.partitionObjects`.
        package var partition = Partition.defaultSlot

        package init(
            number: UInt64, objectClass: UInt64, keyType: UInt64, label: String, identifier: [UInt8],
            length: UInt64, flags: Flags, attributes: [Attribute] = [], replicas: [Replica]
        ) {
            self.number = number
            self.objectClass = objectClass
            self.keyType = keyType
            self.label = label
            self.identifier = identifier
            self.length = length
            self.flags = flags
            self.attributes = attributes
            self.replicas = replicas
        }
    }

    /// A further attribute of a key.
    package struct Attribute: Hashable, Sendable {
        /// The CKA_ number.
        package var type: UInt64
        package var value: [UInt8]
        package init(type: UInt64, value: [UInt8]) {
            self.type = type
            self.value = value
        }
    }

    package init(
        epoch: UInt64, clusterName: String, tokenLabel: String, tokenSerialNumber: String,
        deadlineMilliseconds: UInt32 = 2_000, hedgeMilliseconds: UInt32 = 300, loginRequired: Bool = true,
        endpoints: [Endpoint], mechanisms: [MechanismDescription], offers: [Offer] = [], keys: [Key]
    ) {
        self.epoch = epoch
        self.clusterName = clusterName
        self.tokenLabel = tokenLabel
        self.tokenSerialNumber = tokenSerialNumber
        self.deadlineMilliseconds = deadlineMilliseconds
        self.hedgeMilliseconds = hedgeMilliseconds
        self.loginRequired = loginRequired
        self.endpoints = endpoints
        self.mechanisms = mechanisms
        self.offers = offers
        self.keys = KeyTable(keys)
    }
}

extension Directory {
    private static let changeBits: UInt64 = 16

    /// The next epoch of a node's directory. Its upper bits say how far the log was applied, which compares directories
    /// of different nodes.
    package static func epoch(after last: UInt64, applied: UInt64) -> UInt64 {
        max(last + 1, applied << changeBits)
    }

    /// How far the log was applied; 0 for a node of the first release, which only counts changes.
    package static func applied(in epoch: UInt64) -> UInt64 { epoch >> changeBits }
}

/// Bounds of a directory.
package enum DirectoryLimits {
    /// The most bytes of the file.
    package static let fileBytes = 256 << 20
    /// The most endpoints.
    package static let endpoints = 256
    /// The most mechanisms.
    package static let mechanisms = 4_096
    /// The most keys.
    package static let keys = 200_000
    /// The most further attributes of one key.
    package static let attributes = 32
    /// The highest number of a key: object handles above belong to session objects.
    package static let keyNumber: UInt64 = 1 << 40
    /// The most bytes of a name, label or path.
    package static let textBytes = 1_024
    /// The most bytes of CKA_LABEL from which `Directory.Key.label` is made.
    package static let labelBytes: Int = textBytes / 4
    /// The most bytes of an endpoint's failure overrides.
    package static let overrideBytes = 65_536
}

/// The pulse page: a mapped file beside the directory whose counter tells readers to read the directory again.
/// `bytes` bytes: `magic`, then at `epochOffset` a 64-bit counter, written and read atomically.
package enum PulsePage {
    /// The file's name in the run directory.
    package static let fileName = "pulse"
    /// The name of the directory's journal in the run directory.
    package static let journalFileName: String = "directory-journal"
    /// The name of the whole directory, which older nodes write and older providers read.
    package static let directoryFileName = "directory"
    /// The name of the gateway's Unix socket in the run directory.
    package static let gatewayFileName = "gateway"
    /// The file's length.
    package static let bytes = 4_096
    /// The first eight bytes.
    package static let magic: [UInt8] = Array("HSMCPUL1".utf8)
    /// Where the counter is.
    package static let epochOffset = 64
}
