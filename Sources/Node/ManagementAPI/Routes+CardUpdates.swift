// The resources with which a card gets a new key. Answers to cards and new keys are never logged.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    func beginUpdate(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let (name, ticket) = (Self.credential(in: context), try Self.ticket(of: request))
            return { () async throws(ManagementError) in
                try await service.cards.beginUpdate(name, ticket: ticket, requestID: id)
            }
        }
    }

    func recordAlgorithm(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { [service] id in
            let (name, ticket) = (Self.credential(in: context), try Self.ticket(of: request))
            let body = try await RequestReading.body(
                CardAlgorithm.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.recordAlgorithm(name, body, ticket: ticket, requestID: id)
            }
        }
    }

    func ticketCard(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard let ticket = try Self.ticket(of: request) else {
            throw ManagementError.invalid(
                "the Update-Ticket header is missing", "Send the ticket in that header.")
        }
        return try JSONResponse.make(
            try await read { [service] () async throws(ManagementError) in
                try await service.cards.card(of: ticket)
            })
    }

    func beginReset(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = Self.credential(in: context)
            return { () async throws(ManagementError) in
                try await service.cards.beginReset(name, requestID: id)
            }
        }
    }

    func abandonUpdate(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = Self.credential(in: context)
            return { () async throws(ManagementError) in
                try await service.cards.abandonUpdate(name, requestID: id)
            }
        }
    }

    func answerCard(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let (name, ticket) = (Self.credential(in: context), try Self.ticket(of: request))
            let body = try await RequestReading.body(
                CardChallenge.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.answerCard(name, body, ticket: ticket, requestID: id)
            }
        }
    }

    func reportCard(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let (name, ticket) = (Self.credential(in: context), try Self.ticket(of: request))
            let body = try await RequestReading.body(
                CardOutcome.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.reportCard(name, body, ticket: ticket, requestID: id)
            }
        }
    }

    func newKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let (name, ticket) = (Self.credential(in: context), try Self.ticket(of: request))
            let body = try await RequestReading.body(
                NewKeyRequest.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.newKey(name, body, ticket: ticket, requestID: id)
            }
        }
    }

    func tryAgain(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = Self.credential(in: context)
            let body = try await RequestReading.body(
                TryAgain.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.tryAgain(name, body, requestID: id)
            }
        }
    }

    func issueTicket(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created) { id in
            let name = Self.credential(in: context)
            let body = try await RequestReading.body(
                IssueTicket.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.issueTicket(name, body, requestID: id)
            }
        }
    }

    func campaigns(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.cards.campaigns() })
    }

    func startCampaign(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: StartCampaign.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.cards.startCampaign(body, requestID: id)
        }
    }

    func cancelCampaign(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            guard let campaign = context.parameters.get("id").flatMap({ ClusterModel.RequestID($0) }) else {
                throw ManagementError.invalid(
                    "the id is not a UUID", "See 'hsmcluster credentials campaign list'.")
            }
            return { () async throws(ManagementError) in
                try await service.cards.cancelCampaign(campaign, requestID: id)
            }
        }
    }

    /// The ticket that the caller shows, if any.
    private static func ticket(of request: Request) throws(ManagementError) -> TicketValue? {
        guard let text = request.headers[.updateTicket] else { return nil }
        guard let ticket = TicketValue(text) else {
            throw ManagementError(.ticketRefused, detail: "A ticket consists of 64 hexadecimal digits.")
        }
        return ticket
    }
}
