// Makes all threads, and the processes that they start, keep the nice value with which the program was started.
#include <sys/types.h>

// libdispatch calls this function in each new worker thread, with a fixed nice value of 0 or less, and logs an error
// if that is not allowed. It has no setting for that, so this definition replaces the C library's. `nice` still works.
int setpriority(int which, id_t who, int priority) {
    (void)which, (void)who, (void)priority;
    return 0;
}
