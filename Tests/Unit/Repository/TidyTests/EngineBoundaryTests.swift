import Testing

// Code that uses Raft directly would fail on a node whose control plane is etcd.

@Test func onlyTheBuiltinEngineUsesRaft() {
    let outside = SourceTree.sources.filter { $0.target != "Raft" && !$0.path.contains("/BuiltinLog/") }
    let use = #/import Raft|[\s(.!]raft\.[a-z]/#
    let places = outside.flatMap { file in
        file.lines.indices.filter {
            let line = file.lines[$0]
            return line.mentions("aft") && line.contains(use) && !line.mentions("settings.raft")
        }.map { file.place($0) }
    }
    expectNone(places, "uses of Raft outside the built-in engine; use Node.log")
}
