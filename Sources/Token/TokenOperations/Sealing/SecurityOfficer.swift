import ClusterModel
import PKCS11

// What a security officer does on one token for sealed replication. It runs in the officer's own process and takes
// nothing on a node's word, because the nodes are what sealing protects against.

package final class SecurityOfficer {
    private let hsm: TokenOperator

    package init(token: Token) throws(EndpointFailure) { hsm = try TokenOperator(token: token) }

    /// Checks that the token has this sealed transport key and protects it. Only the user can see private keys.
    package func verifyTransportKey(_ fingerprint: String, userPIN: borrowing SecretBytes)
        throws(EndpointFailure)
    {
        try hsm.logIn(userPIN)
        defer { try? hsm.token.logOut(through: &hsm.session) }
        let problem = try hsm.named("verify the transport key") { () -> String? in
            guard
                let key = try hsm.sealedTransportKeys().first(where: {
                    $0.publicKey.fingerprint == fingerprint
                })
            else { return "the token does not have the transport key \(fingerprint)" }
            let trials = SealingTrials(hsm)
            return try trials.problem() ?? trials.problem(of: key)
        }
        if let problem { throw EndpointFailure(.keyMismatch, detail: problem) }
    }

    /// The fingerprints of the keys that an officer has marked for sealed replication.
    package func trustedFingerprints() throws(EndpointFailure) -> Set<String> {
        try hsm.named("list the trusted keys") { Set(try hsm.trustedKeys().filter(\.isOwn).map(\.name)) }
    }

    /// Makes these the only keys that are marked for sealed replication. Tries the PIN once.
    package func trust(_ keys: [TransportPublicKey], officerPIN: borrowing SecretBytes)
        throws(EndpointFailure)
    {
        for key in keys { try EndpointRequest.transportKey.validate(key) }
        do {
            try hsm.token.logIn(as: .securityOfficer, pin: officerPIN, through: &hsm.session)
        } catch {
            throw EndpointFailure(error, during: "log in as the security officer")
        }
        defer { try? hsm.token.logOut(through: &hsm.session) }
        try hsm.named("mark the keys as trusted") {
            let present = try hsm.trustedKeys().filter(\.isOwn)
            for key in keys where !present.contains(where: { $0.name == key.fingerprint }) {
                _ = try hsm.session.createObject(SealedTemplates.trustedKey(key))
            }
            for old in present where !keys.contains(where: { $0.fingerprint == old.name }) {
                try hsm.session.destroyObject(old.object)
            }
        }
    }
}
