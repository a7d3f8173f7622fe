// The bundle parser, with every truncation and every replacement of one character.

import Testing

@testable import hsmcluster

@Suite struct SetupBundleTests {
    private let bundle = SetupBundle(kind: .node, files: ["a.pem": "one\n\ntwo\n", "b.pem": "three\n"])

    @Test func aTruncatedBundleIsRejected() throws {
        #expect(try SetupBundle(text: bundle.text, named: "") == bundle)
        for length in 0..<bundle.text.count - 1 {
            #expect((try? SetupBundle(text: String(bundle.text.prefix(length)), named: "")) == nil)
        }
    }

    @Test(arguments: [
        "", "\n", "/", "../", ".", "\0", "]", "a", "\u{301}", "\n[file ]\n", "\n[file a.pem]\n",
    ])
    func aDamagedBundleNamesNoOtherDirectory(replacement: String) throws {
        let text = bundle.text
        for index in text.indices {
            let damaged = String(text[..<index] + replacement + text[index...].dropFirst())
            guard let parsed = try? SetupBundle(text: damaged, named: "") else { continue }
            for name in parsed.files.keys { #expect(name.wholeMatch(of: /[a-z][a-z.]*/) != nil) }
            #expect(try SetupBundle(text: parsed.text, named: "") == parsed)
        }
    }
}
