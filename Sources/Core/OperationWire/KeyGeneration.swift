// Secret keys and key pairs are packaged in the same way, so one value describes the generation of both.

/// The arguments of C_GenerateKey or C_GenerateKeyPair for session objects.
package struct KeyGeneration: Hashable, Sendable {
    package var mechanism: WireMechanism
    /// Nil for a secret key.
    package var publicTemplate: [WireAttribute]?
    /// The template of the secret or private key.
    package var template: [WireAttribute]

    package init(
        _ mechanism: WireMechanism, publicTemplate: [WireAttribute]? = nil, template: [WireAttribute]
    ) {
        self.mechanism = mechanism
        self.publicTemplate = publicTemplate
        self.template = template
    }

    /// The templates in the order of the resulting handles.
    package var templates: [[WireAttribute]] { publicTemplate.map { [$0, template] } ?? [template] }

    /// The operation that generates the key on one token host, without a package.
    package var operation: Operation {
        guard let publicTemplate else { return .generateKey(mechanism, template: template) }
        return .generateKeyPair(mechanism, publicTemplate: publicTemplate, privateTemplate: template)
    }

    func encode(into writer: inout ByteWriter) throws(WireError) {
        try mechanism.encode(into: &writer)
        writer.write(publicTemplate != nil)
        for template in templates { try WireAttribute.encode(template, into: &writer) }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        mechanism = try WireMechanism(from: &reader)
        publicTemplate = try reader.bool() ? try WireAttribute.template(from: &reader) : nil
        template = try WireAttribute.template(from: &reader)
    }
}
