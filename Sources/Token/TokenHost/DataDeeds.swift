import ClusterModel
import OperationWire

// What counts as what, and as failed, in the numbers that a token host keeps of itself.

extension OperationReply {
    /// True when the endpoint did not do what was asked. A wrong signature or a buffer that is too small is an answer.
    var isFailure: Bool {
        switch returnValue {
        case CKR.OK, CKR.SIGNATURE_INVALID, CKR.SIGNATURE_LEN_RANGE, CKR.BUFFER_TOO_SMALL: false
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
