import ClusterModel
import OperationWire
import PKCS11
import RingLink

// Tokens answer a wrong padding or tag, or a point that is on no curve, with anything up to CKR_GENERAL_ERROR, which
// otherwise means a broken device. Such an error is blamed on the input only if it recurs on a token that works. The
// reply says that this is inferred, so that the caller confirms it on another HSM.

extension DataWorker {
    /// How often an operation must fail before its input is blamed.
    private static let failuresOfBadInput = 6
    /// How often one that removes padding runs, whatever its outcome, unless the caller also asks another HSM.
    private static let runsWithPadding = 3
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
        for _ in 0..<runs where answer == nil || isPadded {
            do {
                let body = try run()
                if answer == nil { answer = .success(body) } else { discard(body.objects, client) }
            } catch let error as PKCS11Error
                where service.custodian.meaning.isDeviceTrouble(error.returnValue)
            {
                deviceError = error
                if RingClock.now() >= deadline { break }
            } catch {
                answer = answer ?? .failure(error)
            }
        }
        if answer != nil, deviceError != nil {
            service.unreliableUntil.store(RingClock.now() + Self.unreliableNanoseconds, ordering: .relaxed)
        }
        guard let answer else { throw deviceError ?? DataRefusal(.deviceError) }
        return try answer.get()
    }

    private func discard(_ objects: [ObjectReference], _ client: DataClient) {
        for case .hostObject(let number, _) in objects {
            guard let owned = client.owned(UInt(number)) else { continue }
            client.forget(UInt(number))
            destroy(owned, client)
        }
    }

    /// The reply to a failure on a token that works; nil if the token does not, or the failure is of another kind.
    /// - Parameter blamed: The return value for invalid input, if the input can be the cause.
    func reply(to number: UInt64, failedWith value: ReturnValue, blaming blamed: UInt64?) -> OperationReply? {
        let (code, isTrouble) = (UInt64(value.rawValue), service.custodian.meaning.isDeviceTrouble(value))
        // Also where the token has named the cause, so that each answer takes the same time.
        guard isTrouble || code == blamed, stillWorks() else { return nil }
        guard isTrouble else { return OperationReply(number: number, returnValue: code) }
        guard let blamed, RingClock.now() >= service.unreliableUntil.load(ordering: .relaxed) else {
            // Another endpoint may succeed.
            return OperationReply(number: number, returnValue: code, origin: .tokenHost)
        }
        return OperationReply(number: number, returnValue: blamed, body: .number(code))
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
