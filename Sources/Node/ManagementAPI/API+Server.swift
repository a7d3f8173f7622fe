// Operations that the HTTP server implements itself, and that the Swift client does not call.

import ManagementModel

extension API {
    /// Every operation of the server.
    static let served = [serverWatching] + groups + [serverCards]

    static let serverWatching = OperationGroup(
        "Watching", [isAlive, isReady, isLeader, getMetrics, getDescription, watchEvents])

    static let isAlive = ManagementOperation<Void, NoBody, Health>(
        "isAlive", .get, "/healthz/live", .none, for: .everybody, "Check liveness", options: .local)

    static let isReady = ManagementOperation<Void, NoBody, Health>(
        "isReady", .get, "/healthz/ready", .none, for: .everybody,
        "Check whether this node can sign and derive", options: .local, errors: [.notReady])

    static let isLeader = ManagementOperation<Void, NoBody, Health>(
        "isLeader", .get, "/healthz/leader", .none, for: .everybody, "Check whether this node is the leader",
        options: .local, errors: [.notLeader])

    static let getMetrics = ManagementOperation<Void, NoBody, NoBody>(
        "getMetrics", .get, "/metrics", .none, for: .everyRole, "Get metrics in the Prometheus text format",
        options: .local, mediaTypes: ["text/plain"])

    static let getDescription = ManagementOperation<Void, NoBody, NoBody>(
        "getDescription", .get, "/v1/openapi.json", .none, for: .everybody, "Get the OpenAPI document",
        mediaTypes: ["application/json"])

    static let watchEvents = ManagementOperation<Void, NoBody, NoBody>(
        "watchEvents", .get, "/v1/events", .none, for: .everyRole, "Stream events",
        description: """
            Server-sent events. `status`: the JSON of /v1/status, on connection and after each change. \
            `load`: every second, for each endpoint of the cluster, `name`, `operationsPerSecond`, \
            `p50Microseconds`, `p99Microseconds`, `outstanding`, `failures`. `operation`: the JSON of \
            /v1/operations/{id}, after each change. A comment line is sent every second as a heartbeat.
            """, mediaTypes: ["text/event-stream"], errors: [.busy])
}

extension API {
    static let serverCards = OperationGroup("Cards", [previewCardList, exportCardList])

    static let previewCardList = ManagementOperation<Void, UploadedList, ListPreview>(
        "previewCardList", .post, "/v1/credential-lists/preview", .none, for: .frontEnd,
        "Validate a card list and preview its import", options: .noRequestID,
        bodyLimit: UploadedList.bodyBytes,
        examples: [#"{"content": "c2VyaWFsCjRGMDBBQTAyCg==", "type": "staff", "key": "factory"}"#])

    static let exportCardList = ManagementOperation<Void, NoBody, NoBody>(
        "exportCardList", .get, "/v1/credential-lists/export",
        .readByServer(
            [.init("format", .choice(["csv", "xlsx"], default: "csv"))] + OperationParameters.cardFilters),
        for: .cardReading, "Export up to 100,000 cards as a file", result: "The list.",
        mediaTypes: ["text/csv", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"])
}
