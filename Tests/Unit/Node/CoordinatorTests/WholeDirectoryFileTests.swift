import Dispatch
import Foundation
import OperationWire
import Testing

@testable import Coordinator

@Suite final class WholeDirectoryFileTests {
    private let queue = DispatchQueue(label: "directory")
    private let url = FileManager.default.temporaryDirectory.appending(path: "directory-\(UUID())")
    private lazy var file = WholeDirectoryFile(path: url.path, queue: queue) { Issue.record($0) }

    deinit { try? FileManager.default.removeItem(at: url) }

    /// Publishes so many objects of 1 kB. Returns how many the file has then, without opening it.
    private func publish(objects: Int, loginRequired: Bool = true) throws -> Int {
        let keys = (1...objects).map {
            Directory.Key(
                number: UInt64($0), objectClass: 0, keyType: 0, label: "", identifier: [], length: 0,
                flags: [],
                attributes: [.init(type: 0x11, value: [UInt8](repeating: 1, count: 940))], replicas: [])
        }
        let directory = Directory(
            epoch: UInt64(objects), clusterName: "", tokenLabel: "", tokenSerialNumber: "",
            loginRequired: loginRequired, endpoints: [], mechanisms: [], keys: keys)
        #expect(queue.sync { file.publish(directory) })
        return try objectsOnFile()
    }

    private func objectsOnFile() throws -> Int {
        var status = stat()
        try #require(stat(url.path, &status) == 0)
        return status.st_size / 1_004
    }

    @Test func aSmallFileIsRewrittenForEveryChange() throws {
        #expect(try [10, 11, 12].map { try publish(objects: $0) } == [10, 11, 12])
    }

    @Test func aLargeFileWaitsForANewHeaderOrAFlush() throws {
        #expect(try [300, 301, 302].map { try publish(objects: $0) } == [300, 300, 300])
        #expect(try publish(objects: 303, loginRequired: false) == 303)
        #expect(try publish(objects: 304, loginRequired: false) == 303)
        #expect(queue.sync { file.flush() })
        #expect(try objectsOnFile() == 304)
    }

    @Test func aFileThatWasOpenedIsCurrentForTheNextSearchAndEveryLaterChange() throws {
        #expect(try [300, 301].map { try publish(objects: $0) } == [300, 300])
        _ = try Data(contentsOf: url)
        #expect(queue.sync { file.writeIfOpened() })
        #expect(try Directory(decoding: Array(Data(contentsOf: url))).keys.count == 301)
        #expect(try [302, 303].map { try publish(objects: $0) } == [302, 303])
    }
}
