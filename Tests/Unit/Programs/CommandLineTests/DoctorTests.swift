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
        status.conditions = []
        status.machine = MachineStatus(
            clockMilliseconds: UInt64(Self.now) * 1_000, freeBytes: 100 << 30, backupAt: Self.now - 3_600)
        return status.nodes.map { NodeAnswer(node: $0, status: status, clockDifference: .milliseconds(3)) }
    }

    @Test func aClusterThatIsWellHasNoFindings() async {
        #expect(Doctor.judge(await answers()) == [])
    }

    private static let overdue = Condition(.backupOverdue, .notice, "no backup", remedy: "take one")

    @Test func aBackupThatOnlyOneNodeKnowsOfCounts() async {
        var answers = await answers()
        answers[0].status?.conditions = [Self.overdue]
        answers[1].status?.lastBackupAt = "2027-01-15T07:00:00Z"
        #expect(Doctor.judge(answers) == [])
    }

    @Test func eachTroubleIsFoundOnceAndSaysWhatToDo() async {
        let troubles: [(about: String, (inout [NodeAnswer]) -> Void)] = [
            ("node 2", { $0[1] = NodeAnswer(node: $0[1].node, failure: "no answer in 5 s") }),
            ("node 1", { $0[0].clockDifference = .seconds(3) }),
            (
                "node 2",
                {
                    $0[1].status?.conditions = [
                        Condition(
                            .diskLow, .notice, "low", remedy: "free space", affected: [.node(NodeID(2))])
                    ]
                }
            ),
            ("versions", { $0[0].status?.version = "0.0.9" }),
            (
                "backup",
                { answers in
                    for index in answers.indices {
                        answers[index].status?.conditions = [Self.overdue]
                    }
                }
            ),
        ]
        for (about, happens) in troubles {
            var answers = await answers()
            happens(&answers)
            let findings = Doctor.judge(answers)
            #expect(findings.map(\.subject) == [about])
            #expect(findings.allSatisfy { $0.whatToDo?.isEmpty == false })
        }
    }
}
