import ClusterModel
import WireFormat

// The codec of what consensus says and stores all the time: entries, heartbeats and their answers. `Codable` would take
// ten times as long. The bytes are those that it would give, in logs as on links. What is said at elections only is
// left to it.

extension Message: CBORCoded {
    package func write(to output: inout CBORWriter) throws {
        func rare(_ name: StaticString, _ value: some Encodable) throws {
            output.enumeration(name, values: 1)
            output.key("_0")
            try output.value(value)
        }
        switch self {
        case .appendRequest(let request):
            output.enumeration("appendRequest", values: 1)
            output.key("_0")
            try request.write(to: &output)
        case .appendResponse(let response):
            output.enumeration("appendResponse", values: 1)
            output.key("_0")
            response.write(to: &output)
        case .preVoteRequest(let request): try rare("preVoteRequest", request)
        case .preVoteResponse(let response): try rare("preVoteResponse", response)
        case .voteRequest(let request): try rare("voteRequest", request)
        case .voteResponse(let response): try rare("voteResponse", response)
        case .snapshotRequest(let request): try rare("snapshotRequest", request)
        case .snapshotResponse(let response): try rare("snapshotResponse", response)
        case .timeoutNow(let request): try rare("timeoutNow", request)
        }
    }

    package init(_ item: CBORItem) throws(CBORError) {
        let (name, values) = try item.enumeration()
        let value = try values.field("_0")
        switch name {
        case "appendRequest": self = .appendRequest(try AppendRequest(value))
        case "appendResponse": self = .appendResponse(try AppendResponse(value))
        case "preVoteRequest": self = .preVoteRequest(try value.value())
        case "preVoteResponse": self = .preVoteResponse(try value.value())
        case "voteRequest": self = .voteRequest(try value.value())
        case "voteResponse": self = .voteResponse(try value.value())
        case "snapshotRequest": self = .snapshotRequest(try value.value())
        case "snapshotResponse": self = .snapshotResponse(try value.value())
        case "timeoutNow": self = .timeoutNow(try value.value())
        default: throw .otherShape
        }
    }
}

extension AppendRequest {
    fileprivate func write(to output: inout CBORWriter) throws {
        output.map(wasAcknowledged ? 7 : 6)
        output.key("term")
        output.unsigned(term.rawValue)
        output.key("entries")
        output.array(entries.count)
        for entry in entries {
            output.map(3)
            output.key("term")
            output.unsigned(entry.term.rawValue)
            output.key("index")
            output.unsigned(entry.index.rawValue)
            output.key("payload")
            try entry.payload.write(to: &output)
        }
        output.key("readRound")
        output.unsigned(readRound)
        output.key("commitIndex")
        output.unsigned(commitIndex.rawValue)
        output.key("previousTerm")
        output.unsigned(previousTerm.rawValue)
        output.key("previousIndex")
        output.unsigned(previousIndex.rawValue)
        if wasAcknowledged {
            output.key("wasAcknowledged")
            try output.value(true)
        }
    }

    fileprivate init(_ item: CBORItem) throws(CBORError) {
        self.init(
            term: Term(try item.field("term").unsigned()),
            previousIndex: LogIndex(try item.field("previousIndex").unsigned()),
            previousTerm: Term(try item.field("previousTerm").unsigned()),
            entries: try item.field("entries").array { entry throws(CBORError) in
                LogEntry(
                    term: Term(try entry.field("term").unsigned()),
                    index: LogIndex(try entry.field("index").unsigned()),
                    payload: try Payload(try entry.field("payload")))
            }, commitIndex: LogIndex(try item.field("commitIndex").unsigned()),
            readRound: try item.field("readRound").unsigned())
        if let flag = item["wasAcknowledged"] { wasAcknowledged = try flag.value() }
    }
}

extension AppendResponse {
    fileprivate func write(to output: inout CBORWriter) {
        output.map(3)
        output.key("term")
        output.unsigned(term.rawValue)
        output.key("outcome")
        switch outcome {
        case .matched(let index):
            output.enumeration("matched", values: 1)
            output.key("_0")
            output.unsigned(index.rawValue)
        case .conflict(let rejected, let hintIndex, let hintTerm):
            output.enumeration("conflict", values: 3)
            output.key("hintTerm")
            output.unsigned(hintTerm.rawValue)
            output.key("rejected")
            output.unsigned(rejected.rawValue)
            output.key("hintIndex")
            output.unsigned(hintIndex.rawValue)
        case .lost(let index):
            output.enumeration("lost", values: 1)
            output.key("after")
            output.unsigned(index.rawValue)
        case .installingSnapshot: output.enumeration("installingSnapshot")
        case .full: output.enumeration("full")
        case .staleTerm: output.enumeration("staleTerm")
        }
        output.key("readRound")
        output.unsigned(readRound)
    }

    fileprivate init(_ item: CBORItem) throws(CBORError) {
        let (name, values) = try item.field("outcome").enumeration()
        let outcome: Outcome
        switch name {
        case "matched": outcome = .matched(LogIndex(try values.field("_0").unsigned()))
        case "conflict":
            outcome = .conflict(
                rejected: LogIndex(try values.field("rejected").unsigned()),
                hintIndex: LogIndex(try values.field("hintIndex").unsigned()),
                hintTerm: Term(try values.field("hintTerm").unsigned()))
        case "lost": outcome = .lost(after: LogIndex(try values.field("after").unsigned()))
        case "installingSnapshot": outcome = .installingSnapshot
        case "full": outcome = .full
        case "staleTerm": outcome = .staleTerm
        default: throw .otherShape
        }
        self.init(
            term: Term(try item.field("term").unsigned()), outcome: outcome,
            readRound: try item.field("readRound").unsigned())
    }
}
