// The keys that `drive` uses, as token objects. Through the cluster's provider this makes keys of the cluster.

import ArgumentParser
import Glibc
import PKCS11

struct MakeKeys: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "make-keys", abstract: "Generate the token keys that 'drive' uses.")

    @OptionGroup var options: ModuleOptions
    @Option(help: "The operations or mix that the keys are for; default: all.")
    var operation: OperationMix?

    func run() throws {
        let token = try options.openToken()
        let holder = SessionHolder(try options.logIn(token, readWrite: true))
        for one in operation?.kinds ?? KeyOperation.allCases {
            guard let kind = one.keyKind else { continue }
            let label = options.labelPrefix + one.keyLabel
            do { try Self.provide(kind, one, label, holder) } catch {
                throw token.failure("cannot generate \(label)", error)
            }
        }
    }

    private final class SessionHolder {
        var session: Session
        init(_ session: consuming Session) { self.session = session }
    }

    private static func provide(
        _ kind: KeyOperation.KeyKind, _ operation: KeyOperation, _ label: String, _ holder: SessionHolder
    ) throws(PKCS11Error) {
        var wanted = Template()
        wanted[.objectClass] = operation.keyClass
        wanted[.label] = label
        guard try holder.session.findObjects(matching: wanted, limit: 1).isEmpty else { return }
        do throws(PKCS11Error) {
            try make(kind, label, &holder.session)
            print("generated \(label)")
            fflush(nil)
        } catch {
            guard error.returnValue == .mechanismInvalid else { throw error }
            print("skipped \(label): the token cannot generate keys of this type")
        }
    }

    private static func make(
        _ kind: KeyOperation.KeyKind, _ label: String, _ session: inout Session
    ) throws(PKCS11Error) {
        var publicTemplate = Template()
        publicTemplate[.label] = label
        publicTemplate[.id] = Array(label.utf8)
        publicTemplate[.token] = true
        publicTemplate[.verify] = true
        // Of a pair the private half; of a secret key all of it.
        var template = publicTemplate
        template[.sign] = true
        template[.private] = true
        template[.sensitive] = true
        let mechanism: Mechanism
        switch kind {
        case .rsa(let bits):
            mechanism = .rsaKeyPairGeneration
            publicTemplate[.modulusBits] = bits
            publicTemplate[.publicExponent] = [1, 0, 1]
        case .curve(let parameters, let isEdwards):
            // CKM_EC_EDWARDS_KEY_PAIR_GEN.
            mechanism = isEdwards ? Mechanism(MechanismType(0x1055)) : .ecKeyPairGeneration
            publicTemplate[.ecParameters] = parameters
        case .aes:
            template[.valueLength] = 16
            template[.encrypt] = true
            template[.decrypt] = true
            template[.derive] = true
            _ = try session.generateKey(.aesKeyGeneration, template: template)
            return
        case .generic:
            template[.valueLength] = 32
            _ = try session.generateKey(.genericSecretKeyGeneration, template: template)
            return
        }
        template[.verify] = nil
        _ = try session.generateKeyPair(
            mechanism, publicTemplate: publicTemplate, privateTemplate: template)
    }
}
