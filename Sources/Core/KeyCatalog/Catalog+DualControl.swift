import ClusterModel

// Classifies every catalog command for dual control. A command needs a rule if it sends keys somewhere new, grants
// access to them or destroys them. No switch here has a `default`, so an unclassified command does not compile.

/// How dual control treats a command.
package enum DualControl: Hashable, Sendable {
    /// Only the cluster proposes it, as maintenance or as a later step of an accepted request.
    case automatic
    /// One person may do it, for the given reason.
    case exempt(String)
    /// The policy can require approval. Approvers see the text, and the approval is bound to it, so it must state every
    /// parameter and be equal when the request is repeated. `context` is only shown, and may depend on the catalog.
    case approval(ApprovalAction, String, context: String = "")
}

extension Catalog {
    package func dualControl(of command: CatalogCommand) -> DualControl {
        switch command {
        case .recovery(let command, _): dualControl(of: command)
        case .registerEndpoint, .enrolEndpoint, .profileEndpoint, .setService, .claimLogin, .reportLogin,
            .beginAttempt, .recordGenerated, .recordGeneratedObject, .discardGenerated, .recordReplica,
            .dropReplica,
            .activateKey, .failKey, .reportOrphan, .destroyOrphan, .orphanDestroyed, .reportDuplicate,
            .removeDuplicates, .duplicatesRemoved, .registerNode, .forgetNode, .switchKeyStore,
            .abandonKeyStore,
            .topology(.placeNode), .topology(.listMechanisms), .reseal(.confirm), .reseal(.finish),
            .tryEndpoint(_, nil):
            .automatic
        case .clearRejection, .noteTransfer, .drainEndpoint, .topology(.declareSite(_, isDown: false)):
            .exempt("affects only availability")
        case .commentKey, .reseal(.abandon): .exempt("changes no key and no access")
        case .credentials(let order): dualControl(of: order.command)
        case .keepObject, .object(.generate, _), .object(.create, _), .object(.keep, _):
            .exempt("an application manages its own objects")
        case .object(.change(let number, let attributes), _): dualControl(ofChanging: number, attributes)
        case .object(.destroy(let number), _):
            if let (key, isPublicHalf) = shownKey(number), !isPublicHalf {
                .approval(
                    .destruction, "Destroy key \(number)",
                    context: "\(objectName(number)) in \(partitions.name(of: key.partition))")
            } else {
                .exempt("holds no secret key")
            }
        case .beginKey(let intent): .approval(.generate, "Generate \(intent.summary)")
        case .beginSealed(let intent, _, _, isImported: false):
            .approval(.generate, "Generate \(intent.summary), in the software key store")
        case .beginSealed(let intent, _, let proof, isImported: true):
            .approval(
                .import, "Import \(intent.summary), KCV \(proof.keyCheckValue), into the software key store")
        case .beginImport(let intent, let check): dualControl(ofImport: intent, checkValue: check)
        case .beginAdoption(let intent, let source, let check):
            .approval(
                .import,
                "Adopt \(source.object.label.quoted) on \(source.endpoint) as \(intent.summary), KCV \(check)"
            )
        case .addKeyStore(let order): .approval(.keyStores, "Create and activate key store \(order.summary)")
        case .wantKeyStore(let name):
            .approval(.keyStores, "Copy all keys to key store \(name.quoted) and activate it")
        case .removeKeyStore(let name): .approval(.keyStores, "Remove key store \(name.quoted)")
        case .reseal(.begin(let name, _, let isForced, _)):
            .approval(
                .keyStores,
                "Change the passphrase of key store \(name.quoted)"
                    + (isForced ? ", without waiting for all nodes" : ""))
        case .decideNumbering(let numbering):
            .approval(.keyStores, "Read key labels as \(numbering.rawValue) numbers, permanently")
        case .addEndpoint(let name, let definition, _):
            .approval(.endpointAddition, "Add HSM \(name) and copy all keys to it: \(definition.summary)")
        // A trial passes a PIN from the nodes to a module and a token that the requester chooses.
        case .tryEndpoint(_, let definition?):
            .approval(
                .endpointAddition, "Log in to an HSM to check it, copying no keys: \(definition.summary)")
        case .enableEndpoint(let name):
            endpoints[name]?.withdrawal == .removed
                ? .approval(
                    .endpointAddition,
                    "Re-enrol the removed HSM \(name) and copy all keys to it: "
                        + (endpoints[name]?.definition?.summary ?? "as defined in node.yaml"))
                : .exempt("the token stays the enrolled one")
        case .removeEndpoint(let name, let isForced):
            .approval(
                .endpointRemoval, "Remove HSM \(name)" + (isForced ? " by force, even if keys are lost" : ""))
        case .migrate(let migration):
            .approval(
                .endpointAddition,
                "Move the catalog, with its accounts and policy, to \(migration.target ?? "the built-in engine")"
            )
        case .topology(.declareSite(let name, isDown: true)):
            .approval(.endpointRemoval, "Declare site \(name) down, so that new keys need no replica there")
        case .hsm(.recordTrials), .hsm(.recordVerification): .exempt("records what an enrolled HSM can do")
        case .hsm(.recordFault), .hsm(.recordChecks): .exempt("records what the checks of an HSM have found")
        case .hsm(.sealing(let command, _)): command.dualControl
        case .hsm(.mechanism(let command)): dualControl(of: command)
        case .hsm(.share):
            .approval(.endpointAddition, "Declare a shared key store: \(description(of: command).subject)")
        case .hsm(.restoreUses):
            .approval(.keyAccess, "Restore the uses of \(description(of: command).subject)")
        case .hsm(.adoptObject): .approval(.import, "Adopt \(description(of: command).subject)")
        case .partitions(let command, _): dualControl(of: command)
        case .access(let order): dualControl(of: order.command)
        case .audited(let command, _), .controlled(let command, _), .named(let command, _):
            dualControl(of: command)
        }
    }
}
