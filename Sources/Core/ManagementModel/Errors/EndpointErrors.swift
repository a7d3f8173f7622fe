// Error codes for endpoints and the operations that they perform.

extension ManagementError.Code {
    package static let confirmationNeeded = Self(
        "confirmation-needed", status: 409, topic: .endpoints, title: "Confirmation is required",
        meaning: "The last HSM or a key's last replica would stop. Add `--yes` or `?confirm=true`.",
        whatToDo: "Repeat the command with --yes, or the request with ?confirm=true.")

    package static let derivationFailed = Self(
        "derivation-failed", status: 503, topic: .endpoints, title: "No endpoint derived the key",
        meaning: "No reachable endpoint could derive the key.",
        whatToDo: "See 'hsmcluster endpoints list'.")

    package static let endpointExists = Self(
        "endpoint-exists", status: 409, topic: .endpoints, title: "The endpoint already exists",
        meaning: "An endpoint with this name already exists.",
        whatToDo: "Choose another name. To redefine an endpoint, remove it first.")

    package static let endpointNeeded = Self(
        "endpoint-needed", status: 409, topic: .endpoints, title: "Keys depend on the endpoint",
        meaning: "Keys depend on this endpoint's replicas. Bring back a failed HSM, or add another.",
        whatToDo: "Bring back or remove any failed HSM, or add another and wait until it has the keys. "
            + "A key that no HSM can export must be copied there with the vendor's tools.")

    package static let endpointFaulty = Self(
        "endpoint-faulty", status: 409, topic: .endpoints, title: "The HSM has not passed its test",
        meaning: "A faulty HSM still returns wrong results, or cannot be tested.",
        whatToDo: "Have the HSM repaired or replace it; 'hsmcluster endpoints check' repeats the test.")

    package static let endpointReadOnly = Self(
        "endpoint-read-only", status: 409, topic: .endpoints, title: "The HSM is read-only",
        meaning: "Another cluster or incarnation manages the HSMs.",
        whatToDo: "See 'hsmcluster endpoints take-over --help'.")

    package static let endpointTokenTaken = Self(
        "endpoint-token-taken", status: 409, topic: .endpoints,
        title: "The token belongs to another endpoint",
        meaning: "Another endpoint uses the same token.",
        whatToDo: "Specify another token, or remove the other endpoint first.")

    package static let endpointUnknown = Self(
        "endpoint-unknown", status: 404, topic: .endpoints, title: "No such endpoint",
        meaning: "No endpoint has this name.",
        whatToDo: "See 'hsmcluster endpoints list' for the names.")

    package static let endpointWithdrawn = Self(
        "endpoint-withdrawn", status: 409, topic: .endpoints, title: "The endpoint was drained or removed",
        meaning: "The endpoint is drained or removed.",
        whatToDo: "Run 'hsmcluster endpoints enable NAME' first.")

    package static let handOverRefused = Self(
        "hand-over-refused", status: 409, topic: .endpoints, title: "The token cannot be handed over",
        meaning: "The application would find wrong, ambiguous or foreign objects on the token.",
        whatToDo: "See 'hsmcluster endpoints hand-over NAME --dry-run', or hand over to an empty token.")

    package static let hsmPolicy = Self(
        "hsm-policy", status: 409, topic: .endpoints, title: "An HSM's policy does not allow this",
        meaning: "An HSM's policy prevents the operation. Run `endpoints qualify`.",
        whatToDo: "Run 'hsmcluster endpoints qualify' to see what each HSM allows.")

    package static let notEnoughEndpoints = Self(
        "not-enough-endpoints", status: 503, topic: .endpoints, title: "Too few endpoints are in service",
        meaning: "Too few endpoints or sites are in service to replicate a new key.",
        whatToDo: "See 'hsmcluster endpoints list', return endpoints to service, then retry.")

    package static let operationFailed = Self(
        "operation-failed", status: 503, topic: .endpoints, title: "No endpoint completed the operation",
        meaning: "No reachable endpoint completed the operation.",
        whatToDo: "Try another node, and see 'hsmcluster endpoints list'.")

    package static let testPending = Self(
        "test-pending", status: 409, topic: .endpoints, title: "The HSM is still being tested",
        meaning: "The test of a faulty HSM continues. Repeat the request on the same node within a minute.",
        whatToDo: "Repeat the command on the same node within a minute.")
}
