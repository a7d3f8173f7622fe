// Operations for signing, random numbers and diversification.

import ClusterModel

extension API {
    static let cryptography = OperationGroup("Operations", [diversify, sign, verify, makeRandomBytes])

    package static let diversify = ManagementOperation<Void, DiversifyKey, DiversifiedKey>(
        "diversify", .post, "/v1/diversifications", .none, for: .frontEnd, "Derive card keys",
        description: """
            Send one request, or a batch of up to 1,000, which is much faster per key. A batch returns a \
            list in the same order, with a `result` or `problem` for each item. The whole batch is \
            rejected if it is malformed, empty, too long or larger than 1 MiB, or if it asks to reveal \
            keys without permission. If the node cannot derive any item, it returns 503; try another node. \
            Each item counts against the rate limit.
            """, result: "Success. In a batch, each item has its own result or problem.",
        options: [.cryptographic, .batches], bodyLimit: DiversificationList.bodyBytes,
        errors: [.masterKeyUnknown, .revealNotAllowed, .derivationFailed],
        examples: [
            .init(
                "one", #"{"master": "CMS MK 4099", "method": "an10922", "input": "04782E21801D80"}"#,
                summary: "One card",
                response: """
                    {"bits": 256, "kcv": "8B7A1C", "kcvGlobalPlatform": "20F1D4", "master": "CMS MK 4099", \
                    "method": "an10922"}
                    """),
            .init(
                "list",
                """
                [{"master": "CMS MK 4099", "method": "an10922", "input": "04782E21801D80"}, {"master": "CMS MK \
                1", "method": "an10922", "input": "04782E21801D81"}]
                """, summary: "Several cards, one with an unknown master key",
                response: """
                    [{"result": {"bits": 256, "kcv": "8B7A1C", "kcvGlobalPlatform": "20F1D4", "master": "CMS \
                    MK 4099", "method": "an10922"}}, {"problem": {"code": "master-key-unknown", "detail": "No \
                    usable master key is labelled 'CMS MK 1'.", "retryable": false, "status": 404, "title": \
                    "No such master key", "type": "urn:hsmcluster:problem:master-key-unknown", "whatToDo": \
                    "See 'hsmcluster master-keys list' for the labels. Derivation requires a usable key."}}]
                    """),
        ])

    package static let sign = ManagementOperation<Void, SignData, MadeSignature>(
        "sign", .post, "/v1/keys/sign", .none, for: .frontEnd, "Sign", options: .cryptographic,
        errors: [.keyUnknown, .keyAmbiguous, .operationFailed, .revealNotAllowed],
        examples: [
            """
            {"key": "contract", "mechanism": "ECDSA", "data": \
            "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"}
            """
        ])

    package static let verify = ManagementOperation<Void, VerifySignature, CheckedSignature>(
        "verify", .post, "/v1/keys/verify", .none, for: .frontEnd, "Verify a signature",
        options: .cryptographic, errors: [.keyUnknown, .keyAmbiguous, .operationFailed],
        examples: [
            """
            {"key": "contract", "mechanism": "ECDSA", "data": \
            "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08", "signature": \
            "5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A5A"}
            """
        ])

    package static let makeRandomBytes = ManagementOperation<Void, RandomBytes, MadeRandom>(
        "makeRandomBytes", .post, "/v1/random", .none, for: .frontEnd, "Generate random bytes on an HSM",
        options: .cryptographic, errors: [.operationFailed], examples: [#"{"bytes": 32}"#])
}

extension API {
    /// At most `DiversificationList.items` requests. The response has one item for each, in the same order.
    package static let diversifyBatch = diversify.batch(of: DiversifiedItem.self)
}
