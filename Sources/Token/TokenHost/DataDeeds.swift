import ClusterModel
import OperationWire

// What counts as what, and as failed, in the numbers that a token host keeps of itself.

extension OperationReply {
    /// True when the endpoint did not do what was asked. A wrong signature or a buffer that is too small is an answer:
    /// CKR_SIGNATURE_INVALID, CKR_SIGNATURE_LEN_RANGE and CKR_BUFFER_TOO_SMALL (PKCS#11 v2.40 §5.1).
    var isFailure: Bool {
        switch returnValue {
        case 0, 0xC0, 0xC1, 0x150: false
        default: true
        }
    }
}

extension EndpointRequest {
    /// Under what it is counted; nil for what token hosts do by themselves to see how the token is.
    var kind: CallKind? {
        switch self {
        case .diversify, .computeForCard: .derive
        case .generate, .importKey, .combine, .importWrapped, .adoptKey:
            .generate
        case .asOwner(_, let request): request.kind
        case .inspect, .logIn, .forgetRejectedPIN, .claim: nil
        default: .other
        }
    }
}
