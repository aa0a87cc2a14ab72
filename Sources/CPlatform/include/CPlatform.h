// System calls that Swift's Glibc module does not expose, and code that cannot be written in Swift because it runs
// between fork and exec or in a signal handler.
#ifndef CPLATFORM_H
#define CPLATFORM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "CWatchdog.h"

// Starts a detached thread with all signals blocked. Returns 0 or an errno.
int cplatform_thread_start(const char *name, size_t stack_bytes, void (*body)(void *), void *context);

pid_t cplatform_gettid(void);

// Returns a descriptor that becomes readable when the process exits, or -1 with errno set.
int cplatform_pidfd_open(pid_t pid);
// Sends a signal through a pidfd, which is safe against PID reuse. Returns 0, or -1 with errno set.
int cplatform_pidfd_send_signal(int pidfd, int signal);

// Starts a process that can outlive the caller. It has its own session, default signal dispositions, an empty signal
// mask, normal scheduling, and only descriptors 0 to 2. Standard input is `input`, or /dev/null if that is negative.
// Standard output and error are `output` and `error`, or the caller's if those are negative. Returns 0 or an errno.
int cplatform_spawn_detached(const char *path, char *const argv[], char *const envp[], int input, int output,
                             int error, pid_t *pid);
// Works like `cplatform_spawn_detached` with the default descriptors, but uses an intermediate process that exits
// immediately. The new process is reparented to PID 1 or the nearest subreaper, so the caller cannot collect its exit
// status.
int cplatform_spawn_orphan(const char *path, char *const argv[], char *const envp[], pid_t *pid);

// Gives the process a nice value that exceeds the calling thread's by `increment`. A failure is ignored.
void cplatform_lower_priority(pid_t pid, int increment);

// Installs a handler that writes the signal's number to `descriptor` as one byte. All signals share the descriptor.
// Returns 0 or an errno.
int cplatform_signal_to_descriptor(int signal, int descriptor);
// Restores the signal's default action.
int cplatform_signal_default(int signal);
int cplatform_signal_ignore(int signal);

// Makes this process adopt its orphaned descendants. Tests use it to reap zombies.
int cplatform_become_subreaper(void);

// Copies up to `count` bytes between the current offsets of two files, with reflinks if the file system supports them.
// Returns the number of bytes copied, or -1 with errno set. Some combinations of file systems do not support the call.
ssize_t cplatform_copy_range(int from, int to, size_t count);

// Returns the current environment of this process.
char *const *cplatform_environment(void);

// Returns the build identifier, such as `634.014787d` (commit count and commit hash), or an empty string if the build
// did not set one.
const char *cplatform_build(void);

// Writes the SRV records of `name` to `text`, one line each with priority, port and host. Returns the length of the
// text, or -1 if there are no records or no name server responded. If `port` is not 0, the name server on that loopback
// port replaces the system's name servers.
int cplatform_service_records(const char *name, uint16_t port, char *text, int size);

// Switches the terminal to the alternate screen and unbuffered input. The terminal is restored when the process exits,
// is killed by a signal or is stopped with Ctrl-Z. Returns 0 or an errno.
int cplatform_screen_enter(void);
void cplatform_screen_restore(void);
// Returns 0 or an errno. The size is 0 if the terminal does not report one.
int cplatform_screen_size(int *columns, int *rows);

// These functions wrap epoll(7). The caller identifies each descriptor by a nonzero number. They return -1 with errno
// set on failure.
int cplatform_watch_create(void);
int cplatform_watch_add(int watch, int descriptor, uint64_t number);
void cplatform_watch_remove(int watch, int descriptor);
// Waits until a descriptor is readable or its peer has closed it, and returns the descriptor's number. Returns 0 if the
// wait was interrupted.
uint64_t cplatform_watch_next(int watch);

// Creates a close-on-exec, non-blocking eventfd(2). Returns -1 with errno set on failure.
int cplatform_eventfd(void);

// Creates a close-on-exec, blocking timerfd on CLOCK_BOOTTIME. Returns -1 with errno set on failure.
int cplatform_timer_create(void);

// Sets the absolute time at which the timer expires. Zero disarms it.
void cplatform_timer_set(int timer, int64_t nanoseconds);

// Sets the soft RLIMIT_FSIZE of a process to zero, so that every write to a file fails. Unblocking changes only a limit of zero,
// to the caller's own limit. Returns 0, or -1 with errno.
int cplatform_block_file_writes(int pid, int is_blocked);
// Returns 1 if the soft RLIMIT_FSIZE of the process is zero, and otherwise 0.
int cplatform_file_writes_blocked(int pid);

// Creates a close-on-exec pipe. Returns 0, or -1 with errno set.
int cplatform_pipe(int ends[2]);

#endif
