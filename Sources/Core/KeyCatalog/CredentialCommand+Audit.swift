import ClusterModel

// What an auditor reads of changes of cards, and which version of the program can carry them out.

extension CredentialCommand {
    var version: UInt64 {
        switch self {
        case .moveToAES, .setReaderSerials, .recordAlgorithm, .beginManualTrial: 11
        case .defineType(let definition) where definition.serialForm == .decimal,
            .reviseType(_, let definition?) where definition.serialForm == .decimal:
            11
        case .register(let batch) where batch.isExtended, .revise(let batch, _) where batch.isExtended: 11
        case .change(_, _, _, let holder?, _)
        where holder.unicodeScalars.count > CredentialRecord.shortHolderCharacters: 11
        case .defineType(let definition): definition.supplierKey == nil ? 6 : 9
        case .reviseType(_, let definition): definition?.supplierKey == nil ? 8 : 9
        case .changeKeyKind, .noteKey: 9
        case .revise, .replaceMethod, .releaseUpdate, .beginReset: 8
        case .register(let batch): batch.hasLongHolder ? 8 : 6
        case .change(_, _, _, let holder, let note):
            note != nil || (holder?.utf8.count ?? 0) > CredentialRecord.shortHolderBytes ? 8 : 6
        default: 6
        }
    }

    var auditEntry: (action: String, subject: String) {
        switch self {
        case .defineType(let definition): ("credential-type.define", definition.name)
        case .setMethod(let type, let method, _): ("credential-type.method", "\(type): \(method.rawValue)")
        case .register(let batch): ("credential.register", batch.subject)
        case .change(let name, _, _, _, _): ("credential.change", "\(name)")
        case .beginUpdate(let name): ("credential.update", "\(name)")
        case .beginTrial(let name, _, _, _): ("credential.answer", "\(name)")
        case .reportTrial(let name, _, let isAccepted):
            ("credential.outcome", "\(name): \(isAccepted ? "accepted" : "refused")")
        case .handOut(let name, _): ("credential.new-key", "\(name)")
        case .abandonUpdate(let name): ("credential.abandon", "\(name)")
        case .allowAgain(let name, let tries): ("credential.try-again", "\(name): \(tries) tries left")
        case .issueTicket(let name, _, _): ("credential.ticket", "\(name)")
        case .startCampaign(let id, let type): ("campaign.start", "\(id) for \(type ?? "all types")")
        case .advanceCampaign(let step): ("campaign.step", "\(step.id)")
        case .cancelCampaign(let id): ("campaign.cancel", "\(id)")
        case .revise(let batch, let revision):
            (revision == .key ? "credential.correct-key" : "credential.remove", batch.subject)
        case .reviseType(let name, let definition):
            (definition == nil ? "credential-type.remove" : "credential-type.correct", name)
        case .replaceMethod(let type, _, let old, let new):
            ("credential-type.method", "\(type): \(new.rawValue) instead of \(old.rawValue)")
        case .releaseUpdate(let name, _): ("credential.release", "\(name)")
        case .beginReset(let name): ("credential.reset", "\(name)")
        case .noteKey(let name, _, let isTaken):
            ("credential.key-\(isTaken ? "taken" : "not-taken")", "\(name)")
        case .changeKeyKind(let type, let kind, _), .moveToAES(let type, let kind, _):
            ("credential-type.card-key", "\(type): \(kind.rawValue)")
        case .setReaderSerials(let type, let form): ("credential-type.serials", "\(type): \(form.rawValue)")
        case .recordAlgorithm(let name, let kind, let supportsAES):
            (
                "credential.algorithm",
                "\(name): \(kind.rawValue)\(supportsAES == false ? ", no AES support" : "")"
            )
        case .beginManualTrial(let name, _, _): ("credential.answer", "\(name): PIN unblock")
        }
    }
}

extension CredentialBatch {
    /// One card by its name, more by their number.
    fileprivate var subject: String {
        let items = items ?? []
        let cards = items.count == 1 ? "\(type)/\(items[0].serial)" : "\(items.count) of \(type)"
        return cards + (importID.map { ", import \(String($0, radix: 16))" } ?? "")
    }

    /// Whether it uses a feature of command version 11.
    fileprivate var isExtended: Bool {
        if notes != nil || keyKind != nil || isRetired != nil || importID != nil { return true }
        return hasLongHolder
            && (items ?? []).contains {
                $0.holder.unicodeScalars.count > CredentialRecord.shortHolderCharacters
            }
    }
}
