// The part that all single-part operations share: their Init call, and the memory of its mechanism parameter.

internal import CP11Kit
import Synchronization

extension Session {
    /// Calls the Init function, and then `body`. Some modules read the parameter only during the operation, so its
    /// memory lives until `body` returns.
    /// - Parameter discard: See `using`.
    func singlePart<Value>(
        _ function: Function, _ entry: CK_C_SignInit?, with key: ObjectHandle, using mechanism: Mechanism,
        discard: (inout Value) -> Void = { _ in }, _ body: (ParameterMemory) throws(PKCS11Error) -> Value
    ) throws(PKCS11Error) -> Value {
        let (handle, memory): (CK_SESSION_HANDLE, ParameterMemory) = (handle, ParameterMemory())
        defer { withExtendedLifetime(memory) {} }
        return try using([key] + mechanism.objects, discard: discard) { () throws(PKCS11Error) in
            func run() throws(PKCS11Error) -> Value {
                try OverloadRetry.run { () throws(PKCS11Error) in
                    try call(function, entry) { entry in
                        mechanism.withCKMechanism(in: memory) { entry(handle, $0, key.rawValue) }
                    }
                    return try body(memory)
                }
            }
            let wasQuerying: Bool = module.needsLengthQuery.load(ordering: .relaxed)
            do throws(PKCS11Error) {
                return try run()
            } catch {
                // The operation has ended with an output of unknown length, which the module will now be asked for.
                guard error.returnValue == .answerOutOfBounds, !wasQuerying,
                    module.needsLengthQuery.load(ordering: .relaxed)
                else { throw error }
            }
            return try run()
        }
    }
}
