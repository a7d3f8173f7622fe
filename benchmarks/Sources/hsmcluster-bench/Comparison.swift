// The results of `compare`, as its JSON output has them.

struct Comparison: Encodable {
    struct Row: Encodable {
        var operation: KeyOperation
        var threads: Int
        /// One entry for each round.
        var direct: [LatencySummary] = []
        var cluster: [LatencySummary] = []
        var transports: [Transport] = []

        mutating func add(direct: LatencyRecord, cluster: LatencyRecord) {
            self.direct.append(direct.summary)
            self.cluster.append(cluster.summary)
            transports = Transport.allCases.filter((transports + (cluster.transports ?? [])).contains)
        }
    }

    struct OperationSaturation: Encodable {
        var operation: KeyOperation
        var direct: Saturation
        var cluster: Saturation
    }

    var hsm: TokenDescription
    var cluster: TokenDescription
    private(set) var transports: [Transport] = []
    private(set) var saturation: [OperationSaturation] = []
    private(set) var rows: [Row] = []
    var problems: [String] = []

    /// Adds the rows of one operation, in ascending order of threads.
    mutating func add(_ new: [Row]) {
        func point(_ side: KeyPath<Row, [LatencySummary]>) -> Saturation? {
            Saturation(new.map { ($0.threads, median($0[keyPath: side].map(\.perSecond))) })
        }
        guard let direct = point(\.direct), let cluster = point(\.cluster) else { return }
        rows += new
        transports = Transport.allCases.filter(rows.flatMap(\.transports).contains)
        saturation.append(OperationSaturation(operation: new[0].operation, direct: direct, cluster: cluster))
    }
}
