import ClusterModel
import Glibc
import OperationWire
import PKCS11
import RingLink
import TokenOperations

// Tokens answer a wrong padding or tag, or a point that is on no curve, with anything up to CKR_GENERAL_ERROR, which
// otherwise means a broken device. Such an error is blamed on the input only if it recurs on a token that accepts valid
// input of the same kind. The reply says that this is inferred, so that the caller asks the other HSMs.

/// Input that another party chooses.
struct UntrustedInput {
    var kind: InputKind
    /// What an application is told if it is invalid.
    var returnValue: UInt64
}

extension WireMechanism {
    /// Whether the length of a GCM tag or of a block counter is one that the standard does not allow.
    var hasInvalidBitCount: Bool {
        switch parameter {
        case .structure(let values) where type == CKM.AES_GCM: return values.numbers.last ?? 0 > 128
        case .bytes(let bytes) where type == CKM.AES_CTR && bytes.count >= 8:
            return !(1...128).contains(
                bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self).littleEndian })
        default: return false
        }
    }
}

extension UntrustedInput {
    init?(of function: DataFunction, _ mechanism: UInt64) {
        guard let value = function.valueForBadInput else { return nil }
        let isMAC = WireMechanism(mechanism).properties.functions == .mac
        self.init(kind: function == .decrypt ? .ciphertext : isMAC ? .mac : .signature, returnValue: value)
    }
}

extension OperationWire.Operation {
    var untrustedInput: UntrustedInput? {
        guard let value = valueForBadInput else { return nil }
        return switch self {
        case .data(let function, _, let mechanism, _, _): UntrustedInput(of: function, mechanism.type)
        case .unwrap: UntrustedInput(kind: .wrappedKey, returnValue: value)
        case .createObject: UntrustedInput(kind: .object, returnValue: value)
        default: UntrustedInput(kind: .publicValue, returnValue: value)
        }
    }
}

extension DataWorker {
    /// How often an operation must fail before its input is blamed.
    private static let failuresOfBadInput = 6
    /// How often one that removes padding runs, whatever its outcome, unless the caller also asks another HSM.
    private static let runsWithPadding = 3
    /// How often the valid input is submitted before a passing error makes a rejection an error too.
    private static let testsOfRejection = 3
    private static let testPauseMicroseconds: UInt32 = 5_000
    /// For this long after an operation has both failed and succeeded, no input is blamed.
    private static let unreliableNanoseconds: Int64 = 10_000_000_000

    /// Runs an operation again after a device error, if its input may be the cause.
    func repeating(
        _ request: OperationRequest, _ client: DataClient, until deadline: Int64,
        _ run: () throws -> OperationReply.Body
    )
        throws -> OperationReply.Body
    {
        guard request.operation.valueForBadInput != nil else { return try run() }
        let isPadded = request.operation.removesPadding
        let runs = !isPadded ? Self.failuresOfBadInput : request.check == nil ? Self.runsWithPadding : 1
        var (answer, deviceError): (Result<OperationReply.Body, any Error>?, PKCS11Error?)
        for number in 0..<runs where answer == nil || isPadded {
            do {
                let body = try run()
                if answer == nil { answer = .success(body) } else { discard(body.objects, client) }
            } catch let error as PKCS11Error
                where service.custodian.meaning.isDeviceTrouble(error.returnValue)
            {
                deviceError = error
                if RingClock.now() >= deadline { break }
                guard request.check != nil, !isPadded, number == 0,
                    let input = request.operation.untrustedInput
                else { continue }
                // Another HSM's result waits for this one, so no time is spent on an HSM that fails valid input too.
                let test = hasTimeForTest ? testInput(like: input) : .inconclusive
                // An acceptance is not kept, because a fault may begin during the remaining runs.
                guard test != .accepted else { continue }
                inputTest = test
                break
            } catch {
                answer = answer ?? .failure(error)
            }
        }
        if answer != nil, deviceError != nil {
            service.unreliableUntil.store(RingClock.now() + Self.unreliableNanoseconds, ordering: .relaxed)
        }
        guard let answer else { throw deviceError ?? DataRefusal(.deviceError) }
        let body = try answer.get()
        noteAcceptance(of: request.operation.untrustedInput)
        return body
    }

    /// The input that may have caused an error.
    func input(of operation: OperationWire.Operation, behind function: Function, _ value: ReturnValue)
        -> UntrustedInput?
    {
        // Some HSMs refuse a mechanism with a device error, before they have seen the input. SoftHSM ignores the label
        // of RSA-OAEP, and so fails for valid ciphertext that has one.
        let mayBeRefusal: Bool =
            [.verifyInit, .decryptInit].contains(function)
            || operation.mechanism?.family == .rsaOAEP
                && operation.mechanism?.values?.strings.contains { !$0.isEmpty } == true
        return mayBeRefusal && service.custodian.meaning.isDeviceTrouble(value)
            ? nil : operation.untrustedInput
    }

    func noteAcceptance(of input: @autoclosure () -> UntrustedInput?) {
        guard !service.rejectedValidInput.isEmpty, let input = input() else { return }
        service.rejectedValidInput.remove(input.kind)
    }

    /// False if a test of the HSM would make its error arrive too late, so that the caller would take it for busy.
    var hasTimeForTest: Bool { deadline - RingClock.now() > 2 * (RingClock.now() - startedAt) }

    private func discard(_ objects: [ObjectReference], _ client: DataClient) {
        for case .hostObject(let number, _) in objects {
            guard let owned = client.owned(UInt(number)) else { continue }
            client.forget(UInt(number))
            destroy(owned, client)
        }
    }

    /// The reply to a failure on a token that works; nil if the token does not, or the failure is of another kind.
    /// - Parameters:
    ///   - input: Set if the input can be the cause.
    ///   - client: Nil if later replies must not depend on this one, because they would reveal invalid padding.
    func reply(
        to number: UInt64, failedWith value: ReturnValue, blaming input: UntrustedInput?,
        _ client: DataClient?
    ) -> OperationReply? {
        let (code, isTrouble) = (UInt64(value.rawValue), service.custodian.meaning.isDeviceTrouble(value))
        guard isTrouble || CKR.blamesInput(code, like: input?.returnValue) else { return nil }
        if !isTrouble, let input, let client {
            noteRejection(of: input.kind, client)
            inputTest = inputTest ?? testRejection(of: input)
        }
        let test = inputTest ?? input.map(testInput) ?? (stillWorks() ? .inconclusive : .tokenFails)
        switch test {
        case .tokenFails where isTrouble: return nil
        case .rejected:
            if let input { service.rejectedValidInput.insert(input.kind) }
            service.receipts.note(.suspect, [], by: nil)
            var reply = OperationReply(number: number, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
            reply.reason = "the HSM also rejects valid input"
            return reply
        case .deviceError where !isTrouble, .tokenFails:
            if let input, client != nil { service.rejectedValidInput.insert(input.kind) }
            return OperationReply(number: number, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
        // The entry is not renewed, so that an HSM that has recovered is tested again.
        case .failedRecently:
            var reply = OperationReply(number: number, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
            reply.reason = "the HSM has recently failed its test with valid input"
            return reply
        case .noCapacity where !isTrouble: return .untestedRejection(number: number, returnValue: code)
        case .accepted, .deviceError, .noCapacity, .inconclusive: break
        }
        guard isTrouble else { return OperationReply(number: number, returnValue: code) }
        guard let input, test == .accepted,
            RingClock.now() >= service.unreliableUntil.load(ordering: .relaxed)
        else {
            // Another endpoint may succeed.
            return OperationReply(number: number, returnValue: code, origin: .tokenHost)
        }
        return OperationReply(number: number, returnValue: input.returnValue, body: .number(code))
    }

    /// What the HSM does with input that is known to be valid.
    enum InputTest {
        case accepted
        /// It calls that input invalid.
        case rejected
        /// It returns a device error, but passes a health check.
        case deviceError
        /// It is busy, or has no room for the key or the session.
        case noCapacity
        /// Its policy does not allow the test, or there is no time for it.
        case inconclusive
        case tokenFails
        /// There is no time for the test, and the HSM has failed the last one.
        case failedRecently
    }

    /// Tests an HSM that has called the input invalid.
    private func testRejection(of input: UntrustedInput) -> InputTest {
        var test: InputTest = testInput(like: input)
        for _ in 1..<Self.testsOfRejection where [.noCapacity, .deviceError, .tokenFails].contains(test) {
            // If the HSM allows no further session, the test takes the place of the worker's own.
            let replacesSession: Bool = test == .noCapacity && performer == nil
            if replacesSession { drop() } else { usleep(Self.testPauseMicroseconds) }
            test = testInput(like: input)
            if replacesSession { drop() }
        }
        return test
    }

    func testInput(like input: UntrustedInput) -> InputTest {
        var failure: EndpointFailure? = submitValidInput(input)
        if failure?.returnValue == CKR.SESSION_HANDLE_INVALID {
            // The HSM may have closed the session of the test while it was idle.
            performer = nil
            failure = submitValidInput(input)
        }
        guard let failure else {
            noteAcceptance(of: input)
            return .accepted
        }
        if let value = failure.returnValue {
            if CKR.blamesInput(value) { return .rejected }
            if service.custodian.meaning.isLackOfCapacity(ReturnValue(rawValue: UInt(value))) {
                return .noCapacity
            }
        }
        guard stillWorks() else { return .tokenFails }
        return switch ErrorEvidence(failure) {
        case .rejection: .inconclusive
        case .transient: .deviceError
        // A vendor's own error may come from a policy, which would prevent every rejection.
        case .ambiguous:
            [CKR.GENERAL_ERROR, CKR.FUNCTION_FAILED].contains(failure.returnValue)
                && service.custodian.meaning.isDeviceTrouble(failure) ? .deviceError : .inconclusive
        }
    }

    private func submitValidInput(_ input: UntrustedInput) -> EndpointFailure? {
        do {
            try tokenOperator().submitValidInput(input.kind)
            return nil
        } catch let error as PKCS11Error {
            return EndpointFailure(error, during: "submit valid input")
        } catch {
            return error as? EndpointFailure ?? EndpointFailure(.mechanismMissing, detail: "\(error)")
        }
    }

    /// Refuses an RSA or DSA mechanism with a key of another type: SoftHSM 2.6.1 accepts such an initialization and
    /// then crashes. Other mechanisms are left to the HSM, because some accept further key types.
    func checkType(of key: ObjectHandle, _ mechanism: Mechanism) throws(DataRefusal) {
        guard case .only(let wanted)? = MechanismTable.row(UInt64(mechanism.type.rawValue))?.keys,
            wanted == CKK.RSA || wanted == CKK.DSA
        else { return }
        let shape: ObjectShape = key.shape
        // A vendor's own type may be a form of the wanted one.
        let isOther: Bool? = shape.keyType.map { $0.rawValue != wanted && $0.rawValue < CKK.VENDOR_DEFINED }
        if isOther == true || shape.objectClass == .secretKey { throw DataRefusal(.keyTypeInconsistent) }
    }

    /// Refuses data that is longer than the modulus it is calculated with: SoftHSM 2.6.1 ends its process for such.
    func checkLength(_ input: [UInt8], _ key: ObjectHandle, _ mechanism: Mechanism) throws {
        // No token has a shorter modulus.
        guard mechanism.type.rawValue == CKM.RSA_X_509, input.count > 64 else { return }
        let modulus = try ownSession().session.length(of: AttributeType(rawValue: UInt(CKA.MODULUS)), in: key)
        if let modulus, input.count > modulus { throw DataRefusal(.dataLengthRange) }
    }

    /// Whether the token answers in a session that it had before.
    func stillWorks() -> Bool {
        do {
            let session = try ownSession()
            _ = try session.session.info()
            _ = try session.session.randomBytes(1)
            return true
        } catch let error as PKCS11Error {
            // A token without a generator works all the same.
            return error.returnValue.rawValue == CKR.RANDOM_NO_RNG
                || error.returnValue == .functionNotSupported
        } catch {
            return false
        }
    }
}
