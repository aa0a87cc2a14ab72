// Prevents another process of the same user from writing to files.

import CPlatform

extension ProcessHandle {
    /// Blocks or unblocks file writes in the process and in children that it starts later. A blocked write to a regular
    /// file fails with EFBIG. Returns false if the process has exited or its resource limit could not be changed.
    @discardableResult
    package func setFileWritesBlocked(_ isBlocked: Bool) -> Bool {
        !hasExited && cplatform_block_file_writes(pid, isBlocked ? 1 : 0) == 0
    }

    package var areFileWritesBlocked: Bool { !hasExited && cplatform_file_writes_blocked(pid) == 1 }
}
