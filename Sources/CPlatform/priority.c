// Controls the nice values of this program's threads and of its subprocesses.
#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

// libdispatch calls this function in each new worker thread, with a fixed nice value of 0 or less, and logs an error
// if that is not allowed. It has no setting for that, so this definition replaces the C library's. `nice` still works.
int setpriority(int which, id_t who, int priority) {
    (void)which, (void)who, (void)priority;
    return 0;
}

void cplatform_lower_priority(pid_t pid, int increment) {
    // The first argument is PRIO_PROCESS. The kernel returns 20 minus the nice value, and limits the new one to 19.
    long own = syscall(SYS_getpriority, 0, 0);
    if (own > 0) syscall(SYS_setpriority, 0, pid, (int)(20 - own) + increment);
}
