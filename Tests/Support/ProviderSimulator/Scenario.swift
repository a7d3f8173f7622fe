import ClusterModel

// The kinds of call. Each is the shortest sequence of PKCS#11 functions that makes the call and shows its result.

package enum Scenario: CaseIterable, Sendable {
    case single, compared
    case unpadding, invalidUnpadding
    case verification, invalidVerification
    /// The derived key comes from a master key, so its results are compared.
    case derivedKey, unwrappedKey, generatedKey, importedKey, copiedKey
    case stream, comparedStream, sessionKeyStream, invalidStream, digestKey
    /// The input of these is too long to keep for a replay.
    case unkeptStream, unkeptComparedStream, unkeptInvalidStream
    /// Single-part input that does not fit into one request.
    case longInput
    case objectCreation, keptKey, objectDestruction, objectList
    case login, wrongPassword

    /// What a correct token returns.
    var returnValue: UInt64 {
        switch self {
        case .invalidUnpadding: CKR.ENCRYPTED_DATA_INVALID
        case .invalidVerification, .invalidStream, .unkeptInvalidStream: CKR.SIGNATURE_INVALID
        case .wrongPassword: CKR.PIN_INCORRECT
        default: CKR.OK
        }
    }

    /// The requests that it needs without a failure, with at least two HSMs. Cleanup requests do not count.
    package func requestCount(hsmCount: Int) -> Int {
        switch self {
        case .single, .verification, .objectList: 1
        case .compared, .unpadding, .invalidUnpadding, .invalidVerification: 2
        case .unwrappedKey, .importedKey, .objectCreation, .objectDestruction: 2
        case .generatedKey, .copiedKey: 3
        case .derivedKey, .stream: 4
        case .digestKey, .unkeptStream: 5
        case .longInput: 6
        case .comparedStream, .keptKey: 8
        case .invalidStream: 9
        case .sessionKeyStream, .unkeptComparedStream, .unkeptInvalidStream: 10
        case .login, .wrongPassword: hsmCount
        }
    }

    /// The most calls of the engine that one of its PKCS#11 functions makes. The limits on rejected passwords and on
    /// crashes apply to each call.
    var callsPerFunction: Int {
        switch self {
        // The check value, up to three kinds of fingerprint, and the change.
        case .keptKey: 5
        // Four pieces and the end.
        case .longInput: 5
        // The list is read for the search, and for the session's view before and after it.
        case .objectList: 3
        // The last batch and the end.
        case .invalidStream, .unkeptStream: 2
        // The same, and a duplicate or a trial on the second HSM.
        case .unkeptComparedStream, .unkeptInvalidStream: 3
        default: 1
        }
    }

    package var usesMasterKey: Bool { [.compared, .derivedKey, .keptKey].contains(self) || isComparedStream }
    var isComparedStream: Bool { [.comparedStream, .sessionKeyStream, .unkeptComparedStream].contains(self) }
    var isUnkept: Bool { [.unkeptStream, .unkeptComparedStream, .unkeptInvalidStream].contains(self) }
    var isLogin: Bool { self == .login || self == .wrongPassword }

    /// Those with little input. They take little processor time, and all can be replayed.
    package static let short = allCases.filter { !$0.isUnkept && $0 != .longInput && $0 != .invalidStream }
}
