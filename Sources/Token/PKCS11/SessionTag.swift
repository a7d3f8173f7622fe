internal import ClusterModel
import Synchronization

// A module can drop a session object silently, and give its handle to one that another thread is still creating.
// `HandleRegistry` learns of that too late, so the objects themselves must differ. Each gets a tag as its label.

/// The beginning of a label that no other object has. It is alphanumeric, because some HSMs restrict their labels.
struct SessionTag: Sendable {
    /// All labels that the cluster chooses for itself begin with this.
    private static let prefix: [UInt8] = Array("HSMCluster".utf8)
    /// Short, because tokens limit the length of a label.
    private static let labelBytes: Int = 32
    /// Starts at random, because some HSMs need labels that are unique among all their clients.
    private static let counter: Atomic<UInt64> = Atomic(.random(in: 0 ... .max))

    private static let label: AttributeKey<[UInt8]> = AttributeKey(AttributeKey<String>.label.type)
    /// What a verification reads. It leaves room for a decoration.
    static let attribute: SizedAttribute = (label.type, 256)
    /// The errors with which an HSM may reject a label.
    static let refusals: Set<ReturnValue> = [
        .attributeTypeInvalid, .attributeValueInvalid, .attributeReadOnly, .templateInconsistent,
        .actionProhibited,
    ]

    private let bytes: [UInt8]

    init() {
        let number: UInt64 = Self.counter.wrappingAdd(1, ordering: .relaxed).newValue
        bytes = Self.prefix + withUnsafeBytes(of: number.bigEndian) { Hex.encode(Array($0.suffix(6))) }.utf8
    }

    /// As much of the template's own label follows as fits, so that the HSM's log can still be understood.
    func applied(to template: Template) -> Template {
        let own: ArraySlice<UInt8> = (template[Self.label] ?? []).prefix(Self.labelBytes - bytes.count)
        return template.renamed(Template { $0[Self.label] = bytes + own.prefix { $0 < 0x80 } })
    }

    /// Whether the values have been read from another object. Only another label of the cluster proves that, because an
    /// HSM may ignore, shorten or decorate a label.
    func isContradicted(by values: Template) -> Bool {
        guard let found = values[Self.label], !found.starts(with: bytes) else { return false }
        let plain: [UInt8] = Array(DecoratedLabel.plain(String(decoding: found, as: UTF8.self)).utf8)
        return plain.starts(with: Self.prefix) && !plain.starts(with: bytes) && !bytes.starts(with: plain)
    }
}
