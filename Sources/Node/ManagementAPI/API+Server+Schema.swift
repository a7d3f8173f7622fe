// OpenAPI notes for the types of the operations in API+Server.swift.

import ManagementModel

extension Health: DocumentedType {
    static let schema: [SchemaNote] = [
        "The result of a health check.",
        .member("status", .examples(["alive", "ready", "leader"])),
        .member(
            "endpoints",
            "Readiness only, for a caller with a role: the nodes through which each endpoint is reached."),
        .member(
            "routes",
            """
            Readiness only: how many endpoints in service the node reaches itself, through another node, and not \
            at all.
            """),
    ]
}

extension UploadedList: DocumentedType {
    static let schema: [SchemaNote] = [
        .name("CardList"),
        "A CSV file or an .xlsx workbook of up to 4 MiB and 20,000 rows.",
        .member("name", "The file name, for messages."),
        .member("content", "The file in Base64."),
        .member("type", "The card type for rows without one."),
        .member("key", "The key for rows without one: `factory`, `active` or a master key label."),
        .member("columns", "The heading or position for each field."),
        .member("ignoreColumns", "Headings of columns that are not read."),
        .member("mixedLengths", "Allow serial numbers of different lengths."),
        .member("encoding", "For example `windows-1252`.", .extensible),
    ]
}

extension ListPreview: DocumentedType {
    static let schema: [SchemaNote] = [
        .name("CardListPreview"),
        "What an import would do.",
        .member("problems", "Why the list is invalid. If not empty, there are no requests."),
        .member("differingSerials", "Cards that are registered with different values."),
        .member("requests", "Send these to POST /v1/credentials to register the new cards."),
    ]
}
