import ClusterModel
import KeyCatalog
import NodeCore

// A CMS that speaks PKCS#11 only, as several front ends at once: each looks at the keys that it sees, takes the next
// label, and asks for a key that bears it; now and then it copies an older master key in, whose value it gives. What it
// sees comes from some node, which may be behind, so two front ends often want the same label; each must be given to
// one of them only. Its dice are its own.

/// The front ends of a seed.
struct ApplicationWork {
    /// How many there are; only some seeds have any.
    var count = 0
    /// About how long each waits between two steps.
    var pause: VirtualTime = 600_000

    init() {}

    init(_ dice: inout Dice) {
        let isThere = dice.chance(0.25)
        pause = VirtualTime(dice.pick([100_000, 400_000, 1_500_000]))
        if isThere { count = 2 + dice.below(2) }
    }
}

struct SimulatedApplication {
    /// What it asked for and has not heard the end of.
    var open: ClientOperation.Kind?
}

extension Simulation {
    func planApplications() {
        applications = (0..<swarm.applications.count).map { _ in SimulatedApplication() }
        for number in applications.indices { planApplication(number) }
    }

    private func planApplication(_ number: Int) {
        let pause = swarm.applications.pause
        plan(after: applicationDice.between(pause / 2, 2 * pause), "application") { simulation in
            guard simulation.isFaulty else { return }
            simulation.applicationActs(number)
            simulation.planApplication(number)
        }
    }

    private func applicationActs(_ number: Int) {
        let node = applicationDice.below(nodes.count)
        // The process may also end, and another one begin without a memory.
        if let open = applications[number].open, applicationDice.chance(0.9) {
            return ask(open, of: node, client: nil, application: number)
        }
        guard let kind = nextKey(as: nodes[node].node?.catalog) else { return }
        applications[number].open = kind
        ask(kind, of: node, client: nil, application: number)
    }

    /// The next label after those that the application sees, as the CMS counts them.
    private func nextKey(as seen: Catalog?) -> ClientOperation.Kind? {
        guard let seen else { return nil }
        let labels = seen.masterKeysInOrder.filter { $0.state == .usable }.map { KeyLabel.read($0.label) }
        let request = freshIdentifier(of: 14, nil)
        if applicationDice.chance(0.25) {
            let copied = labels.compactMap { if case .copied(let number) = $0 { number } else { nil } }
            return importedObject(labelled: KeyLabel.master(copied.max().map { $0 + 1 } ?? 0), request)
        }
        let generated = labels.compactMap { if case .generated(let number) = $0 { number } else { nil } }
        let next = generated.max().map { $0 + 1 } ?? KeyLabel.firstGenerated
        return .object(.generate(Self.secretKey(labelled: KeyLabel.master(next))), request)
    }

    static func secretKey(labelled label: String) -> ApplicationKey {
        ApplicationKey(
            mechanism: 0x1080,
            template: [
                ObjectAttribute(CKA.LABEL, Array(label.utf8)),
                ObjectAttribute(CKA.VALUE_LEN, number: 32),
            ], publicTemplate: nil
        ).completed()
    }

    /// What a token host and its node make of a value that the application gave.
    private func importedObject(labelled label: String, _ request: RequestID) -> ClientOperation.Kind {
        frontEnd.lastSecret += 1
        let secret = frontEnd.lastSecret
        var key = Self.secretKey(labelled: label)
        key.isImported = true
        return .importObject(
            ClientRequest.ImportKey(
                requestID: request, keyStore: nil, algorithm: .aes256,
                keyCheckValue: Self.proof(of: secret, request.challenge).keyCheckValue,
                packages: packages(of: secret)), key)
    }

    func applicationOutcome(_ number: Int, _ kind: ClientOperation.Kind, _ reply: ClientReply?) {
        guard let request = kind.keyRequest else { return }
        if case .key(let key)? = reply {
            if let other = givenLabels.updateValue(request, forKey: key.label), other != request {
                fail("\(key.label) was given to two front ends, for \(other) and \(request)")
            }
            if key.label != kind.wantedLabel {
                fail("an application asked for \(kind.wantedLabel ?? "?") and was given \(key.label)")
            }
            count("key given to an application")
        }
        if case .refused(.catalog(.labelTaken))? = reply { count("label taken") }
        if reply?.isFinal == true, applications[number].open?.keyRequest == request {
            applications[number].open = nil
        }
    }
}

extension ClientOperation.Kind {
    fileprivate var wantedLabel: String? {
        let template: [ObjectAttribute]? =
            switch self {
            case .object(.generate(let key), _), .importObject(_, let key): key.template
            default: nil
            }
        return template?.value(CKA.LABEL).map { String(decoding: $0, as: UTF8.self) }
    }
}
