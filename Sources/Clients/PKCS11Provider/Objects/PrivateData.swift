internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Private data objects. The catalog and the directory hold CKA_VALUE only in encrypted form; token hosts encrypt and
// decrypt it for users who are logged in.

extension Directory.Key {
    /// The encrypted value of a private data object; nil for other objects.
    var sealedValue: [UInt8]? {
        guard objectClass == CKO.DATA else { return nil }
        return attributes.first { $0.type == CKA.sealedValue }?.value
    }
}

extension Library {
    /// The attributes of a private data object as the catalog stores them.
    func sealing(
        _ attributes: [ObjectAttribute], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [ObjectAttribute] {
        let replaced = [CKA.VALUE, CKA.PRIVATE, CKA.sealedValue]
        let value = attributes.value(CKA.VALUE) ?? []
        let end: Instant = clock.now() + CallLimits.change
        while clock.now() < end {
            let done: CompletedCall
            do throws(Refusal) {
                done = try perform(ProviderCall(session: session, view: view)) { _ in .sealData(value) }
            } catch {
                // From a token host, CKR_DEVICE_MEMORY would mean that it is busy and worth waiting for.
                let reason: String? = error.cause?.reply?.reason
                let isFull: Bool = reason?.hasPrefix(OperationReply.noRoomForStorageKey) == true
                throw isFull ? Refusal(CKR_DEVICE_MEMORY, reason) : error
            }
            if case .bytes(let sealed) = done.reply.body {
                try confirm(sealed: sealed, on: done.route, session: session, in: view)
                return attributes.filter { !replaced.contains($0.type) }
                    + [ObjectAttribute(CKA.sealedValue, sealed)]
            }
            // The cluster is generating its storage key.
            clock.sleep(nanoseconds: CallLimits.pollPause.upperBound.wholeNanoseconds)
        }
        throw .device
    }

    /// Has a second HSM open a sealed value, if one is reachable. Nobody could read what a faulty HSM has sealed.
    private func confirm(sealed: [UInt8], on route: Int, session: UInt64, in view: DirectoryView)
        throws(Refusal)
    {
        do throws(Refusal) {
            _ = try perform(
                ProviderCall(
                    session: session, view: view,
                    allowed: EndpointSet.all.subtracting(view.router.device(at: route)),
                    check: CallCheck(isConfirmation: true))
            ) { _ in .openData(sealed) }
        } catch {
            if error.failure == .confirmationOverdue { throw error }
            if error.code == CKR_ENCRYPTED_DATA_INVALID { throw .device }
        }
    }

    /// The private data objects that match a search by CKA_VALUE, which the directory cannot answer.
    func privateData(
        matchingValueIn template: [WireAttribute], session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt64] {
        guard template.bytes(CKA_VALUE) != nil, mayUsePrivate(in: view) else { return [] }
        let others = template.filter { $0.type != CKA.VALUE }
        var numbers: [UInt64] = []
        for object in view.directory.keys where object.sealedValue != nil {
            guard try object.matches(others, checkValue: { [] }) else { continue }
            if try unsealed(object, session: session, in: view).matches(template, checkValue: { [] }) {
                numbers.append(object.number)
            }
        }
        return numbers
    }

    /// The object with its CKA_VALUE decrypted. Objects other than private data are returned unchanged.
    func unsealed(_ object: Directory.Key, session: UInt64, in view: DirectoryView) throws(Refusal)
        -> Directory.Key
    {
        guard let sealed = object.sealedValue else { return object }
        let done = try perform(ProviderCall(session: session, view: view)) { _ in .openData(sealed) }
        guard case .bytes(let value) = done.reply.body else { throw .device }
        var opened = object
        opened.attributes.removeAll { $0.type == CKA.sealedValue }
        opened.attributes.append(.init(type: CKA.VALUE, value: value))
        return opened
    }
}
