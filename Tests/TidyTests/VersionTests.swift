// The version of Patroni that this program stands in for is written in one place; what can't read it there must agree.

import PatroniSupport
import Testing

@Suite("Versions") struct VersionTests {
    @Test(arguments: [
        ("deploy/image/Containerfile", "image.version=\"VERSION\""),
        ("deploy/helm/patroni/Chart.yaml", "appVersion: VERSION"),
        ("scripts/python-patroni", "version=VERSION"),
        ("deploy/rpm/patroni-swift.spec", "Provides: patroni = VERSION"),
        ("harness/conformance/setup", "==VERSION}"),
    ])
    func `image, chart and comparison mean the same Patroni`(path: String, line: String) throws {
        let text = try #require(SourceTree.file(path)).text
        #expect(text.contains(line.replacing("VERSION", with: PatroniVersion.text)), "\(path)")
    }
}
