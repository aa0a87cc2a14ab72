// Adapts ThreadSanitizer to the agent, so that no report has to be suppressed. scripts/build-sanitized links this file.
#define _GNU_SOURCE
#include <sanitizer/tsan_interface.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

// A contended Mutex is passed on by the kernel, from code in the Swift runtime that is not instrumented.
SWIFT void real_lock(uint32_t thread, SELF void *mutex) __asm__("__real_" LOCK_SYMBOL);
SWIFT void real_unlock(SELF void *mutex) __asm__("__real_" UNLOCK_SYMBOL);
SWIFT void annotated_lock(uint32_t thread, SELF void *mutex) __asm__("__wrap_" LOCK_SYMBOL);
SWIFT void annotated_unlock(SELF void *mutex) __asm__("__wrap_" UNLOCK_SYMBOL);

SWIFT void annotated_lock(uint32_t thread, SELF void *mutex) {
    real_lock(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT void annotated_unlock(SELF void *mutex) {
    __tsan_release(mutex);
    real_unlock(mutex);
}

// The sanitizer treats clone(2) as fork(2), and finalizes its state in _exit(2). In the process that starts the postmaster,
// both would change the memory of the agent.
int __clone(int (*function)(void *), void *stack, int flags, void *argument, ...);

int clone(int (*function)(void *), void *stack, int flags, void *argument, ...) {
    return __clone(function, stack, flags, argument);
}

void _exit(int status) {
    for (;;) syscall(SYS_exit_group, status);
}
