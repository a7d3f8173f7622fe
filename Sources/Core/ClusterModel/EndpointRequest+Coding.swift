// On the wire, the four replica requests have one name for each kind of key, which older nodes and token hosts expect.
// The synthesized coders of messages that contain a request use the overloads in this file.

#if !hasFeature(Embedded)
    extension KeyedEncodingContainer {
        package mutating func encode(_ request: EndpointRequest, forKey key: Key) throws {
            guard let replica = ReplicaRequest(request) else {
                return try request.encode(to: superEncoder(forKey: key))
            }
            try encode(replica, forKey: key)
        }
    }

    extension KeyedDecodingContainer {
        package func decode(_: EndpointRequest.Type, forKey key: Key) throws -> EndpointRequest {
            if let replica = try? decode(ReplicaRequest.self, forKey: key) { return replica.request }
            return try EndpointRequest(from: superDecoder(forKey: key))
        }
    }

    private enum ReplicaRequest: Codable {
        case generate(KeySpecification)
        case generateObject(ObjectSpecification)
        case importKey(KeySpecification, WrappedKey)
        case importObject(ObjectSpecification, WrappedKey)
        case exportKey(identity: [UInt8], algorithm: KeyAlgorithm?, destination: TransportPublicKey)
        case exportObject(ObjectSpecification, destination: TransportPublicKey)
        case verify(identity: [UInt8], algorithm: KeyAlgorithm?, challenge: [UInt8])
        case proveObject(ObjectSpecification, challenge: [UInt8])

        init?(_ request: EndpointRequest) {
            switch request {
            case .generate(.master(let key)): self = .generate(key)
            case .generate(.application(let key)): self = .generateObject(key)
            case .importKey(.master(let key), let wrapped): self = .importKey(key, wrapped)
            case .importKey(.application(let key), let wrapped): self = .importObject(key, wrapped)
            case .exportKey(.master(let identity, let algorithm), let destination):
                self = .exportKey(identity: identity, algorithm: algorithm, destination: destination)
            case .exportKey(.application(let key), let destination):
                self = .exportObject(key, destination: destination)
            case .verify(.master(let identity, let algorithm), let challenge):
                self = .verify(identity: identity, algorithm: algorithm, challenge: challenge)
            case .verify(.application(let key), let challenge): self = .proveObject(key, challenge: challenge)
            default: return nil
            }
        }

        var request: EndpointRequest {
            switch self {
            case .generate(let key): .generate(.master(key))
            case .generateObject(let key): .generate(.application(key))
            case .importKey(let key, let wrapped): .importKey(.master(key), wrapped)
            case .importObject(let key, let wrapped): .importKey(.application(key), wrapped)
            case .exportKey(let identity, let algorithm, let destination):
                .exportKey(.master(identity: identity, algorithm: algorithm), destination: destination)
            case .exportObject(let key, let destination):
                .exportKey(.application(key), destination: destination)
            case .verify(let identity, let algorithm, let challenge):
                .verify(.master(identity: identity, algorithm: algorithm), challenge: challenge)
            case .proveObject(let key, let challenge): .verify(.application(key), challenge: challenge)
            }
        }
    }
#endif
