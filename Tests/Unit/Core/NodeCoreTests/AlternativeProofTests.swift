import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// Which alternative proofs the leader records, and how often it uses the key for that.

/// How one modelled HSM responds to requests for alternative proofs.
struct ModelAlternatives {
    enum Behaviour { case right, wrong, forbidding, failing, unproved, unprovedAndWrong }

    var behaviour = Behaviour.right
    var requests = 0
    var isEncryptionLate = false

    mutating func compute(_ functions: [AlternativeProof.Function], secret: UInt64?) -> Result<
        EndpointReply, EndpointFailure
    > {
        requests += 1
        guard let secret, behaviour != .failing else {
            return .failure(EndpointFailure(.keyNotFound, detail: "no such key"))
        }
        var report = AlternativeProofReport()
        if behaviour == .forbidding {
            report.forbidden = functions
        } else {
            let digest = behaviour == .wrong || behaviour == .unprovedAndWrong ? "wrong" : "\(secret)"
            report.proofs = functions.map { AlternativeProof(function: $0, digest: digest) }
            report.isProved = behaviour == .right || behaviour == .wrong
        }
        return .success(.hsm(.alternativeProofs(report)))
    }
}

@Suite struct AlternativeProofTests {
    private let cluster = TestCluster.ready()

    init() { cluster.run(milliseconds: 3_000) }

    private func behave(_ behaviours: [ModelAlternatives.Behaviour]) {
        for (name, behaviour) in zip(TestCluster.endpointNames, behaviours) {
            cluster.tokens[name]?.alternatives.behaviour = behaviour
        }
    }

    private func digests(of key: ManagedKey) throws -> Set<String?> {
        Set(
            try cluster.member(1).catalog.keys[key.operation]?.generated?.alternativeProofs?.map(\.digest)
                ?? [])
    }

    private var requests: Set<Int> { Set(cluster.tokens.values.map(\.alternatives.requests)) }

    @Test(arguments: [
        ([ModelAlternatives.Behaviour.right, .right, .right], true), ([.wrong, .right, .right], true),
        ([.right, .forbidding, .forbidding], true), ([.unproved, .unproved, .failing], true),
        ([.wrong, .right, .failing], false), ([.wrong, .failing, .forbidding], false),
        ([.unprovedAndWrong, .forbidding, .forbidding], false),
        ([.unprovedAndWrong, .unprovedAndWrong, .right], false),
    ])
    func aNewKeyGetsOnlyConfirmedProofs(behaviours: [ModelAlternatives.Behaviour], isRecorded: Bool) throws {
        behave(behaviours)
        let generated = try #require(cluster.keyGenerated(1).generated)
        #expect(
            generated.alternativeProofs?.map(\.function)
                == (isRecorded ? [.derivation] : nil))
        #expect(generated.alternativeProofs?.allSatisfy { $0.digest == generated.proof.probe } != false)
    }

    @Test(arguments: [ModelAlternatives.Behaviour.right, .forbidding])
    func aDefiniteResponseIsNotAskedForAgain(behaviour: ModelAlternatives.Behaviour) throws {
        behave([behaviour, behaviour, behaviour])
        _ = try cluster.keyGenerated(1)
        cluster.run(milliseconds: 25_000)
        #expect(requests == [1])
    }

    @Test func errorsAreRetriedAtGrowingIntervals() throws {
        behave([.failing, .failing, .failing])
        let key = try cluster.keyGenerated(1)
        cluster.run(milliseconds: 25_000)
        #expect(try requests == [2] && digests(of: key) == [])
        behave([.right, .right, .right])
        cluster.run(milliseconds: 10_000)
        #expect(try requests == [3] && digests(of: key) == [key.generated?.proof.probe])
    }

    @Test func anHSMThatHangsDoesNotPreventTheKey() throws {
        cluster.tokens[TestCluster.endpointNames[0]]?.hanging = ["alternative proofs"]
        let key = try cluster.keyGenerated(1)
        #expect(key.state == .usable && key.generated?.alternativeProofs == nil)
        cluster.run(milliseconds: 20_000)
        #expect(try digests(of: key) == [key.generated?.proof.probe])
    }

    @Test func existingKeysGetThemOnceEveryNodeIsUpgraded() throws {
        func restart(_ numbers: [UInt64], version: UInt64) {
            cluster.adjust = {
                $0.commandVersion = version
                // Keys are examined only in a cluster that has its identity.
                if version == AlternativeProof.version {
                    $0.proposedIdentity = TokenOwner(cluster: "test", clusterID: 7, incarnation: 1)
                }
            }
            for number in numbers { cluster.crash(NodeID(number)) }
            for number in numbers { cluster.restart(NodeID(number)) }
            cluster.run(milliseconds: 8_000)
        }
        restart([2], version: AlternativeProof.version - 1)
        let key = try cluster.keyGenerated(1)
        cluster.crash(NodeID(2))
        // The next leader does not know the version of the old node.
        restart([1, 3], version: AlternativeProof.version)
        #expect(requests == [0])
        restart([2], version: AlternativeProof.version)
        #expect(try digests(of: key) == [key.generated?.proof.probe] && cluster.catalogsAgree)
        let catalog = try cluster.member(1).catalog
        #expect(try Catalog(rows: catalog.allRows).keys[key.operation] == catalog.keys[key.operation])
    }
}
