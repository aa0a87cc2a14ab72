// Adapts ThreadSanitizer to the agent, so that no report has to be suppressed. scripts/build-sanitized links this file.
#define _GNU_SOURCE
#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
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

// Copy-on-write storage changes in place once all other references are released. The runtime counts them without instrumentation.
void __real_swift_release(void *object);
void __real_swift_release_n(void *object, uint32_t count);
bool __real_swift_isUniquelyReferenced_native(void *object);

void __wrap_swift_release(void *object) {
    // The runtime ignores null and negative values.
    if ((intptr_t)object > 0) __tsan_release(object);
    __real_swift_release(object);
}

void __wrap_swift_release_n(void *object, uint32_t count) {
    if ((intptr_t)object > 0) __tsan_release(object);
    __real_swift_release_n(object, count);
}

bool __wrap_swift_isUniquelyReferenced_native(void *object) {
    bool is_unique = __real_swift_isUniquelyReferenced_native(object);
    if (is_unique) __tsan_acquire(object);
    return is_unique;
}

bool __wrap_swift_isUniquelyReferenced_nonNull_native(void *object) { return __wrap_swift_isUniquelyReferenced_native(object); }

// The sanitizer treats clone(2) as fork(2), and finalizes its state in _exit(2). In the process that starts the postmaster,
// both would change the memory of the agent.
int __clone(int (*function)(void *), void *stack, int flags, void *argument, ...);

int clone(int (*function)(void *), void *stack, int flags, void *argument, ...) {
    return __clone(function, stack, flags, argument);
}

void _exit(int status) {
    for (;;) syscall(SYS_exit_group, status);
}
