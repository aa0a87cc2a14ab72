// The kernel's identifier of the current boot.

import SystemPackage

package enum BootID {
    /// Nil if `/proc` does not provide the ID. This call blocks.
    package static var current: String? {
        (try? FileReading.text("/proc/sys/kernel/random/boot_id"))?.filter { $0 != "\n" }
    }
}
