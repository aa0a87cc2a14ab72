// Resource limits of other processes. See CPlatform.h.
#define _GNU_SOURCE
#include "CPlatform.h"

#include <stddef.h>
#include <sys/resource.h>

int cplatform_block_file_writes(int pid, int is_blocked) {
    struct rlimit limit, own;
    if (prlimit(pid, RLIMIT_FSIZE, NULL, &limit) != 0 || getrlimit(RLIMIT_FSIZE, &own) != 0) return -1;
    if ((limit.rlim_cur == 0) == (is_blocked != 0)) return 0;
    limit.rlim_cur = is_blocked ? 0 : own.rlim_cur < limit.rlim_max ? own.rlim_cur : limit.rlim_max;
    return prlimit(pid, RLIMIT_FSIZE, &limit, NULL);
}

int cplatform_file_writes_blocked(int pid) {
    struct rlimit limit;
    return prlimit(pid, RLIMIT_FSIZE, NULL, &limit) == 0 && limit.rlim_cur == 0;
}
