internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// Only some HSMs of a cluster may have a key type such as ML-DSA. The others would reject the template of such a key as
// invalid, and the application would get that error.

extension DirectoryView {
    /// The routes to HSMs that do not list the signature mechanism of the key that a template describes.
    func routes(lackingKeyTypeOf template: [WireAttribute]) -> EndpointSet {
        guard let type = template.number(CKA_KEY_TYPE), let kind = ApplicationKey.Kind(keyType: type),
            kind.needsQualification, let mechanism = kind.descriptor.signatures.first
        else { return EndpointSet() }
        return EndpointSet(first: routes.count).subtracting(endpoints(with: mechanism.number))
    }
}
