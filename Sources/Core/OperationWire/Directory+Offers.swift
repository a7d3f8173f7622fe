import ClusterModel

// Who has which mechanism travels as the last key: libraries of the first release accept no bytes that they do not
// know, but pass over a secret key without replicas. Its attributes are pieces of one list.

extension Directory.Key {
    /// So many mechanisms fit into one attribute, whatever endpoints have them.
    private static let offersInPiece = 48

    init(carrying offers: [Directory.Offer]) throws(WireError) {
        var pieces: [Directory.Attribute] = []
        for begin in stride(from: 0, to: offers.count, by: Self.offersInPiece) {
            var writer = ByteWriter(capacity: 4_096)
            for offer in offers[begin...].prefix(Self.offersInPiece) {
                writer.write(offer.mechanism.type)
                writer.write(offer.mechanism.minimumKeySize)
                writer.write(offer.mechanism.maximumKeySize)
                writer.write(offer.mechanism.flags)
                writer.write(UInt32(offer.endpoints.count))
                for endpoint in offer.endpoints { writer.write(endpoint) }
            }
            pieces.append(.init(type: UInt64(pieces.count), value: writer.bytes))
        }
        self.init(
            number: DirectoryLimits.keyNumber, objectClass: CKO.SECRET_KEY, keyType: 0,
            label: "",
            identifier: [], length: 0, flags: [.isPrivate], attributes: pieces, replicas: [])
    }

    var carriesOffers: Bool { number == DirectoryLimits.keyNumber && replicas.isEmpty }

    func offers(endpointCount: Int) throws(WireError) -> [Directory.Offer] {
        var offers: [Directory.Offer] = []
        for piece in attributes {
            offers += try decodeBytes(piece.value) { raw throws(WireError) in
                var reader = ByteReader(raw)
                var some: [Directory.Offer] = []
                while reader.remaining > 0 {
                    let mechanism = MechanismDescription(
                        type: try reader.uint64(), minimumKeySize: try reader.uint64(),
                        maximumKeySize: try reader.uint64(), flags: try reader.uint64())
                    var endpoints: [UInt32] = []
                    for _ in 0..<(try reader.count(limit: endpointCount, elementBytes: 4)) {
                        endpoints.append(try reader.uint32())
                        guard endpoints[endpoints.count - 1] < endpointCount else { throw .tooLarge }
                    }
                    some.append(.init(mechanism: mechanism, endpoints: endpoints))
                }
                return some
            }
        }
        return offers
    }
}

extension MechanismDescription {
    /// A derivation that a token performs without listing it.
    package init(unlistedDerivation type: UInt64) {
        self.init(type: type, minimumKeySize: 0, maximumKeySize: 0, flags: CKF.DERIVE)
    }
}
