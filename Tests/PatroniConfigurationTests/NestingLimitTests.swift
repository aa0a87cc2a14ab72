// Nothing is stored that the JSON parser would reject as too deeply nested.

import Testing

@testable import PatroniConfiguration
@testable import PatroniSupport

@Suite("Nesting limit") struct NestingLimitTests {
    @Test(arguments: 62...66) func `a dynamic configuration is accepted only if it can be read again`(depth: Int) {
        let values: JSONObject = ["a": (0..<depth).reduce(JSON.int(1)) { value, _ in .array([value]) }]
        let isReadable = (try? JSON.parse(values.text())) != nil
        #expect(DynamicSettings.newErrors(in: values, replacing: [:]).isEmpty == isReadable)
        #expect((DynamicSettings.rejectionReason(values, replacing: [:]) == nil) == isReadable)
    }

    @Test func `an alias counts with the depth of its value`() {
        let (open, close) = (String(repeating: "[", count: 40), String(repeating: "]", count: 40))
        #expect(throws: YAMLError.self) {
            try YAMLComposer(bytes: Array("a: &a \(open)\(close)\nb: \(open)*a\(close)".utf8), source: "test")
                .parseDocument()
        }
    }
}
