// The template of a key that comes in, as vendors want it. Each of them refuses what another one insists on, so the
// plain form goes first, and the refusal says which one is next.

import ClusterModel
import PKCS11

/// A template for C_UnwrapKey, and the changes that some tokens need.
package struct UnwrapForms {
    private let template: Template
    private let secretBytes: Int?
    private let publicHalf: [ObjectAttribute]

    /// - Parameters:
    ///   - secretBytes: how long a secret key is, where that is known.
    ///   - publicHalf: what is public of a private key.
    package init(_ template: Template, secretBytes: Int? = nil, publicHalf: [ObjectAttribute] = []) {
        self.template = template
        self.secretBytes = secretBytes
        self.publicHalf = publicHalf
    }

    var isSealed: Bool { template.isSealed }

    /// Calls `body` with one form after the other until the token takes one.
    package func unwrap(
        _ body: (Template) throws(PKCS11Error) -> ObjectHandle
    ) throws(PKCS11Error) -> ObjectHandle {
        var form: Template = template
        var tried: [Template] = []
        var first: PKCS11Error?
        while true {
            do {
                return try body(form)
            } catch {
                tried.append(form)
                first = first ?? error
                guard let other = other(than: form, after: error.returnValue), !tried.contains(other) else {
                    // A refusal of a changed template would mislead, unless `TemplateForms` can act on it.
                    throw error.rejectsTemplate && !TemplateForms.adapts(to: error) ? first ?? error : error
                }
                form = other
            }
        }
    }

    private func other(than template: Template, after refusal: ReturnValue) -> Template? {
        var other = template
        switch refusal {
        // opencryptoki: what is unwrapped may leave again unless it is told otherwise, and only that can be said.
        case .attributeReadOnly where template[.extractable] == true: other[.extractable] = nil
        // NSS keeps the public point beside an EC key, in CKA_NSS_DB, and puts it into the key's encoding as it is.
        case .templateIncomplete where template[.keyType] == .ec:
            guard let point = publicHalf.value(CKA.EC_POINT) else { return nil }
            other[AttributeKey<[UInt8]>(AttributeType(UInt(CKA.NSS.database)))] = ECPoint.bare(point)
        // Thales Luna before firmware 7.9.3. Others refuse to be told a length.
        case .templateIncomplete:
            guard let secretBytes else { return nil }
            other[.valueLength] = UInt(secretBytes)
        case .attributeReadOnly, .attributeTypeInvalid, .templateInconsistent:
            guard let secretBytes, template[.valueLength] == UInt(secretBytes) else { return nil }
            other[.valueLength] = nil
        default: return nil
        }
        return other
    }
}

extension PKCS11Error {
    package var rejectsTemplate: Bool {
        [
            .attributeReadOnly, .attributeTypeInvalid, .attributeValueInvalid, .templateIncomplete,
            .templateInconsistent,
        ]
        .contains(returnValue)
    }
}
