// `hsmcluster doctor`: what the nodes' answers say about the cluster.

import ClusterModel
import ManagementFixture
import ManagementModel
import Testing

@testable import hsmcluster

@Suite struct DoctorTests {
    private static let now: Int64 = 1_800_000_000

    /// The answers of two nodes that are well.
    private func answers() async -> [NodeAnswer] {
        var status = await ScriptedCluster().status()
        status.warnings = []
        status.machine = MachineStatus(
            clockMilliseconds: UInt64(Self.now) * 1_000, freeBytes: 100 << 30, backupAt: Self.now - 3_600)
        return status.nodes.map { NodeAnswer(node: $0, status: status, clockDifference: .milliseconds(3)) }
    }

    @Test func aClusterThatIsWellHasNoFindings() async {
        #expect(Doctor.judge(await answers(), now: Self.now) == [])
    }

    @Test func aSilentNodeMayHaveServedTheLatestBackup() async {
        var answers = await answers()
        answers[0].status?.machine?.backupAt = nil
        answers[1] = NodeAnswer(node: answers[1].node, failure: "no answer in 5 s")
        #expect(Doctor.judge(answers, now: Self.now).map(\.subject) == ["node 2"])
    }

    @Test func eachTroubleIsFoundOnceAndSaysWhatToDo() async {
        let troubles: [(about: String, (inout [NodeAnswer]) -> Void)] = [
            ("node 2", { $0[1] = NodeAnswer(node: $0[1].node, failure: "no answer in 5 s") }),
            ("node 1", { $0[0].clockDifference = .seconds(3) }),
            ("node 2", { $0[1].status?.machine?.freeBytes = 1 << 20 }),
            ("versions", { $0[0].status?.version = "0.0.9" }),
            (
                "backup",
                { answers in
                    for index in answers.indices {
                        answers[index].status?.machine?.backupAt = Self.now - 3 * 86_400
                    }
                }
            ),
        ]
        for (about, happens) in troubles {
            var answers = await answers()
            happens(&answers)
            let findings = Doctor.judge(answers, now: Self.now)
            #expect(findings.map(\.subject) == [about])
            #expect(findings.allSatisfy { $0.whatToDo?.isEmpty == false })
        }
    }
}
