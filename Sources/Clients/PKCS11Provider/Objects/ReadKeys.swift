internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Whoever issues cards derives a key, reads its value and destroys it: three calls, of which each goes to the token
// host. An application that does so is given the value with the derivation, in one request, and no object stands
// anywhere. When it uses such a key after all, the key is made then, as after a failover.

/// Whether this application reads the keys that it derives.
final class ReadKeys: Sendable {
    /// How many keys it has to read before the next one is expected to be read.
    private let missing = Atomic<Int>(1)
    /// A wrong guess costs a derivation, and so is made for one key of so many at most.
    private static let afterMistake = 16
    private static let forGood = Int.max

    var areExpected: Bool { missing.load(ordering: .relaxed) <= 0 }

    /// The application asks an endpoint for the value of an object.
    func noteRead(of object: SessionObject) {
        guard object.isDerivedToBeRead, missing.load(ordering: .relaxed) != Self.forGood else { return }
        missing.subtract(1, ordering: .relaxed)
    }

    /// An object is made where it does not stand.
    func noteUse(of object: SessionObject) {
        if object.value.withLock({ $0 != nil }) { noteMistake() }
    }

    func noteMistake() { missing.store(Self.afterMistake, ordering: .relaxed) }

    /// The token host is of an earlier version.
    func giveUp() { missing.store(Self.forGood, ordering: .relaxed) }
}

extension SessionObject {
    /// The application has asked for a key whose value it may read.
    fileprivate var isDerivedToBeRead: Bool {
        guard case .derive(_, _, let template) = recipe.withLock({ $0 }) else { return false }
        return Self.maybeRead(template)
    }

    fileprivate var isRequestedReadable: Bool {
        flag(CKA_SENSITIVE) == false && flag(CKA_EXTRACTABLE) == true
    }

    fileprivate var mayHaveSecret: Bool {
        guard let objectClass: UInt64 = requested({ $0.number(CKA_CLASS) }) else { return true }
        return objectClass == CKO.SECRET_KEY || objectClass == CKO.PRIVATE_KEY
    }

    static func maybeRead(_ template: [WireAttribute]) -> Bool {
        template.bool(CKA_SENSITIVE) == false && template.bool(CKA_EXTRACTABLE) == true
    }

    func forgetValue() {
        value.withLock { value in
            value?.wipe()
            value = nil
        }
    }
}

extension Library {
    /// Creates a readable key again on other HSMs if this one's policy hides what was asked for: the key's value, or
    /// the length of an unwrapped key.
    func revealing(
        _ first: CompletedCall, of object: SessionObject, _ types: [UInt64], session: UInt64,
        in view: DirectoryView
    ) throws(Refusal) -> CompletedCall {
        func isHidden(_ reply: OperationReply) -> Bool {
            guard case .attributes(let results) = reply.body else { return true }
            guard types == [CKA.VALUE_LEN] else {
                return results.contains {
                    $0.value == nil
                        && ($0.type == CKA.VALUE
                            || $0.isSensitive && ApplicationKey.Kind.secretComponents.contains($0.type))
                }
            }
            return results.first?.value?.contains { $0 != 0 } != true
        }
        guard isHidden(first.reply) else { return first }
        let mayBeReadableOnAnotherMake: Bool =
            object.flag(CKA_SENSITIVE) != true && object.flag(CKA_EXTRACTABLE) != false
            && view.directory.endpoints.contains { $0.make != view.directory.endpoints[0].make }
        let mayBeShown: Bool =
            switch object.recipe.withLock({ $0 }) {
            case .generated: false
            case .unwrap where types == [CKA.VALUE_LEN]: mayBeReadableOnAnotherMake
            default:
                types != [CKA.VALUE_LEN] && object.mayHaveSecret
                    && (object.isRequestedReadable || mayBeReadableOnAnotherMake)
            }
        guard mayBeShown else { return first }
        var call: ProviderCall = ProviderCall(
            session: session, view: view, keys: [.session(object)],
            allowed: EndpointSet.all.subtracting(EndpointSet(first.route)))
        var plan: SingleRequest = SingleRequest { .getAttributes($0[0], types: types) }
        plan.isAdequate = { !isHidden($0) }
        do throws(CallError) {
            return try run(&call, &plan)
        } catch {
            // CKR_ATTRIBUTE_SENSITIVE would tell the application that its readable key can never be read.
            let revealing: EndpointSet = view.table.revealingRoutes
            guard types != [CKA.VALUE_LEN], !revealing.isEmpty, !revealing.contains(first.route),
                isReadable(object, session: session, in: view)
            else { return first }
            switch error.failure {
            // The error's reply may be the refusal of a third HSM.
            case .deadlineExceeded, .busy, .allFailed: throw Refusal(CallError(error.failure), in: view)
            default:
                guard view.table.active(among: revealing).isEmpty else { return first }
                throw Refusal(CKR_DEVICE_ERROR, "no HSM that reveals the values of keys is available")
            }
        }
    }

    private func isReadable(_ object: SessionObject, session: UInt64, in view: DirectoryView) -> Bool {
        if object.isRequestedReadable { return true }
        let flags: [AttributeAnswer]? = try? attributes(
            of: object, [CKA.SENSITIVE, CKA.EXTRACTABLE], session: session, in: view)
        guard case .value([0])? = flags?.first, case .value([1])? = flags?.last else { return false }
        return true
    }

    /// Derives a key that is expected to be read and no more.
    /// - Returns: Its handle; nil when it has to be derived in the ordinary way.
    func makeToBeRead(
        _ recipe: Recipe, _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> CK_OBJECT_HANDLE? {
        guard readKeys.areExpected, case .derive(_, let mechanism, let template) = recipe,
            SessionObject.maybeRead(template)
        else { return nil }
        // A base key that exists on one token host only may be gone by the time the derived key is used.
        for case .session(let base) in recipe.sources where !base.canBeRemade { return nil }
        let done: CompletedCall
        do throws(Refusal) {
            done = try perform(
                ProviderCall(session: session.handle, view: view, keys: recipe.sources, mechanism: mechanism)
            ) { references in
                .deriveValue(
                    base: references[0], mechanism.wire(references.dropFirst()), template: template)
            }
        } catch {
            guard error == .unsupported else { throw error }
            readKeys.giveUp()
            return nil
        }
        guard case .attributes(let answers) = done.reply.body, let value = answers.first?.value else {
            // A token that tells no value has its reasons: the application hears them when it asks.
            readKeys.noteMistake()
            return nil
        }
        let object = try addObject(owner: session.handle, recipe: recipe)
        object.value.withLock { $0 = value }
        return applicationHandle(of: object.handle)
    }
}
