import EtcdLog
import Foundation

// The messages of etcd's JSON gateway. Bytes are base64, 64-bit numbers are strings, and fields with default values are
// omitted. This is the only place where keys are given their prefix.

struct GatewayJSON: Sendable {
    let prefix: String

    // Requests contain only base64 and digits, so nothing needs escaping.

    func body(_ transaction: EtcdTransaction) -> String {
        let conditions = transaction.conditions.map { name, value in
            let expected = value.map { #""target":"VALUE","value":"\#(Data($0).base64EncodedString())""# }
            return
                #"{"key":"\#(key(name))","result":"EQUAL",\#(expected ?? #""target":"CREATE","create_revision":"0""#)}"#
        }
        let lists = [conditions, transaction.success.map(operation), transaction.failure.map(operation)].map {
            $0.joined(separator: ",")
        }
        return #"{"compare":[\#(lists[0])],"success":[\#(lists[1])],"failure":[\#(lists[2])]}"#
    }

    func watch(_ keys: Range<String>, revision: Int64) -> String {
        #"{"create_request":{\#(range(keys)),"start_revision":"\#(revision)"}}"#
    }

    private func operation(_ operation: EtcdTransaction.Operation) -> String {
        switch operation {
        case .read(let keys, let limit): return #"{"request_range":{\#(range(keys)),"limit":"\#(limit)"}}"#
        case .delete(let keys): return #"{"request_delete_range":{\#(range(keys))}}"#
        case .put(let name, let bytes, let lease):
            let value = Data(bytes).base64EncodedString()
            return #"{"request_put":{"key":"\#(key(name))","value":"\#(value)","lease":"\#(lease)"}}"#
        }
    }

    private func key(_ name: String) -> String { Data((prefix + name).utf8).base64EncodedString() }
    private func range(_ keys: Range<String>) -> String {
        #""key":"\#(key(keys.lowerBound))","range_end":"\#(key(keys.upperBound))""#
    }

    func name(_ pair: KeyValue) -> String {
        String(decoding: pair.key.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    func values(_ response: Transaction) -> [String: [UInt8]] {
        let pairs = (response.responses ?? []).flatMap { $0["response_range"]?.kvs ?? [] }
        return Dictionary(pairs.map { (name($0), [UInt8]($0.value ?? Data())) }) { $1 }
    }

    struct KeyValue: Decodable {
        var key: Data
        var value: Data?
    }

    struct Transaction: Decodable {
        struct Result: Decodable { var kvs: [KeyValue]? }

        var header: [String: String]
        var succeeded: Bool?
        var responses: [[String: Result]]?
    }

    struct Lease: Decodable {
        var id: String?
        /// Absent if the lease has expired.
        var seconds: String?
        var grantedSeconds: String?

        enum CodingKeys: String, CodingKey {
            case id = "ID"
            case seconds = "TTL"
            case grantedSeconds = "grantedTTL"
        }
    }

    struct Watch: Decodable {
        struct Event: Decodable {
            var type: String?
            var kv: KeyValue
        }

        var canceled: Bool?
        var events: [Event]?
    }

    struct Token: Decodable { var token: String }
    /// One message of a streaming call.
    struct Streamed<Result: Decodable & Sendable>: Decodable { var result: Result }
    struct Status: Decodable { var message: String }
}
