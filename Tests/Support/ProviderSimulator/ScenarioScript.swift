import ClusterModel
import OperationWire

// The calls of each scenario, and the results that a single correct token would give.

struct ScenarioScript {
    private typealias Toy = ToyCryptography

    private static let longMessage = Toy.message(count: OperationLimits.dataBytes + 16, seed: 1)
    /// The provider sends a MAC's input as a stream from the second of these on.
    private static let longPieces = [ProviderSession.pieceBytes, 16, 16].enumerated().map {
        Toy.message(count: $1, seed: UInt64($0))
    }
    private static let keyTemplate = [
        WireAttribute(CKA.CLASS, bytes: Toy.bytes(CKO.SECRET_KEY)),
        WireAttribute(CKA.KEY_TYPE, bytes: Toy.bytes(CKK.AES)),
        WireAttribute(CKA.VALUE_LEN, bytes: Toy.bytes(16)),
        WireAttribute(CKA.PRIVATE, bytes: [1]),
    ]
    private static let onToken = WireAttribute(CKA.TOKEN, bytes: [1])

    let scenario: Scenario
    let session: ProviderSession
    let catalog: ModelCatalog
    let monitor: CallMonitor
    let seed: UInt64

    private var data: [UInt8] { Toy.message(count: 16, seed: seed) }

    /// Returns whether the result is right.
    func run() throws(FunctionError) -> Bool {
        let key = scenario.usesMasterKey ? catalog.masterKey : ModelCatalog.aesKey
        let value = ModelCatalog.value(ofKey: key)
        let derived = Toy.derive(from: value, data)
        let isValid = scenario.returnValue == CKR.OK
        switch scenario {
        case .single, .compared: return try sign(data, key) == Toy.mac(data, key: value)
        case .longInput: return try sign(Self.longMessage, key) == Toy.mac(Self.longMessage, key: value)
        case .unpadding, .invalidUnpadding:
            let padded = (isValid ? Toy.padding : Toy.bytes(0)) + data
            let ciphertext = Toy.cipher(padded, key: ModelCatalog.value(ofKey: ModelCatalog.rsaKey))
            try session.begin(.decrypt, CKM.RSA_PKCS, key: ModelCatalog.rsaKey)
            return try session.whole(.decrypt, ciphertext) == data && isValid
        case .verification, .invalidVerification:
            try session.begin(.verify, CKM.AES_CMAC, key: key)
            try session.verify(data, signature: isValid ? Toy.mac(data, key: value) : data)
            return isValid
        case .derivedKey:
            return try sign(data, session.deriveKey(from: key, data, Self.keyTemplate))
                == Toy.mac(data, key: derived)
        case .unwrappedKey:
            return try sign(data, session.unwrapKey(data, with: key, Self.keyTemplate))
                == Toy.mac(data, key: derived)
        case .generatedKey:
            let generated = try session.generateKey(Self.keyTemplate)
            return try sign(data, generated) == sign(data, generated)
        case .importedKey: return try sign(data, importKey()) == Toy.mac(data, key: Toy.number(data))
        case .copiedKey:
            return try sign(data, session.copyObject(importKey())) == Toy.mac(data, key: Toy.number(data))
        case .stream, .comparedStream: return try encryptInPieces(key, value)
        case .sessionKeyStream:
            return try encryptInPieces(session.deriveKey(from: key, data, Self.keyTemplate), derived)
        case .invalidStream: return try authenticateInPieces(key, value)
        case .unkeptStream, .unkeptComparedStream, .unkeptInvalidStream:
            return try session.withoutReplayBudget { () throws(FunctionError) in
                try authenticateInPieces(key, value)
            }
        case .digestKey:
            let digested = try session.deriveKey(from: key, data, Self.keyTemplate)
            try session.begin(.digest, CKM.SHA256, key: nil)
            try session.update(.digest, data)
            try session.digestKey(digested)
            return try session.final(.digest) == Toy.mac(data + Toy.bytes(derived), key: 0)
        case .objectCreation:
            let created = try session.createObject([
                WireAttribute(CKA.CLASS, bytes: Toy.bytes(CKO.DATA)), WireAttribute(CKA.PRIVATE, bytes: [0]),
                WireAttribute(CKA.VALUE, bytes: data), Self.onToken,
            ])
            return catalog.objects[created] != nil
        case .keptKey:
            let kept = try session.deriveKey(from: key, data, Self.keyTemplate + [Self.onToken])
            return catalog.objects[kept]?.value == derived
        case .objectDestruction:
            try session.destroyObject(catalog.add(.init(objectClass: CKO.SECRET_KEY)))
            return catalog.objects.isEmpty
        case .objectList:
            catalog.usesObjectList = true
            let added = catalog.add(.init(objectClass: CKO.SECRET_KEY))
            return try session.findObject([WireAttribute(CKA.ID, bytes: Toy.bytes(added))]) == added
        case .login, .wrongPassword:
            try session.logIn(password: isValid ? ModelTokenHost.password : Array("wrong".utf8))
            return isValid
        }
    }

    private func sign(_ input: [UInt8], _ key: UInt64) throws(FunctionError) -> [UInt8] {
        try session.begin(.sign, CKM.AES_CMAC, key: key)
        return try session.whole(.sign, input)
    }

    private func importKey() throws(FunctionError) -> UInt64 {
        try session.createObject(Self.keyTemplate + [WireAttribute(CKA.VALUE, bytes: data)])
    }

    private func encryptInPieces(_ key: UInt64, _ value: UInt64) throws(FunctionError) -> Bool {
        let message = Toy.message(count: 64, seed: seed)
        let expected = Toy.cipher(message, key: value)
        var output: [UInt8] = []
        try session.begin(.encrypt, CKM.AES_ECB, key: key)
        for piece in [message[..<40], message[40...]] {
            output += try session.encryptUpdate(Array(piece))
            // The application may use this output even if a later step fails.
            if scenario.usesMasterKey, !expected.starts(with: output) { return false }
        }
        output += try session.final(.encrypt)
        if !monitor.completedOutputs.contains(output) {
            monitor.fail("a stream continued although its replayed output differs from the released output")
        }
        return output == expected
    }

    private func authenticateInPieces(_ key: UInt64, _ value: UInt64) throws(FunctionError) -> Bool {
        let function: DataFunction = scenario.returnValue == CKR.OK ? .sign : .verify
        var hash = Toy.Hash()
        try session.begin(function, CKM.AES_CMAC, key: key)
        for piece in Self.longPieces {
            hash.add(piece)
            try session.update(function, piece)
        }
        guard function == .verify else { return try session.final(.sign) == hash.result(key: value) }
        try session.verifyFinal(signature: data)
        return false
    }
}
