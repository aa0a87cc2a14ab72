// The few operating system calls that Swift's Glibc overlay does not show, or that must not be written in Swift
// because they run between fork and exec or inside a signal handler.
#ifndef CPLATFORM_H
#define CPLATFORM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "CWatchdog.h"

// Starts a detached thread that takes no signals. Returns 0 or an errno.
int cplatform_thread_start(const char *name, size_t stack_bytes, void (*body)(void *), void *context);

pid_t cplatform_gettid(void);

// A descriptor that becomes readable when the process exits; -1 with errno.
int cplatform_pidfd_open(pid_t pid);
// 0, or -1 with errno. Can never reach another process that got the same pid later.
int cplatform_pidfd_send_signal(int pidfd, int signal);

// Starts a program that outlives the caller: own session, no descriptor but 0, 1, 2, all signals at their defaults and none
// blocked, ordinary scheduling. stdin is `input`, or /dev/null when negative; stdout and stderr are `output` and `error`, or
// the caller's when negative. Returns 0 or an errno.
int cplatform_spawn_detached(const char *path, char *const argv[], char *const envp[], int input, int output,
                             int error, pid_t *pid);
// The same with the default descriptors, but through an intermediate process that exits at once. The program's parent is then
// process 1 or the nearest subreaper, and the caller cannot collect its exit status.
int cplatform_spawn_orphan(const char *path, char *const argv[], char *const envp[], pid_t *pid);

// From now on `signal` writes its number as one byte to `descriptor`. Programs we start get the default again.
// One descriptor for all signals. Returns 0 or an errno.
int cplatform_signal_to_descriptor(int signal, int descriptor);
// Back to the default action.
int cplatform_signal_default(int signal);
int cplatform_signal_ignore(int signal);

// Orphans of our children become our children (tests use it so that nothing stays a zombie).
int cplatform_become_subreaper(void);

// Copies up to `count` bytes between two files, from and to where they stand; by reference where the file system can. Returns
// how many, or -1 with errno: not every pair of file systems can do it.
ssize_t cplatform_copy_range(int from, int to, size_t count);

// The environment as the process has it now.
char *const *cplatform_environment(void);

// What was built: `634.014787d`, the number of commits and the last one's name; empty when the build wasn't told.
const char *cplatform_build(void);

// The SRV records of a name, a line each: priority, port, host. Returns the text's length, or -1: there are none, or no name
// server answered. `port`: of a name server on this machine that is asked instead of the system's; 0: the system's are asked.
int cplatform_service_records(const char *name, uint16_t port, char *text, int size);

// The terminal's second screen, where keys arrive one by one. It is given back at the end of the process, also by a signal,
// and while the process is stopped (Ctrl-Z). Returns 0 or an errno.
int cplatform_screen_take(void);
void cplatform_screen_give_back(void);
// Returns 0 or an errno; a terminal that doesn't know its size says 0.
int cplatform_screen_size(int *columns, int *rows);

// epoll(7) with a number for each descriptor, none of them 0. 0, or -1 with errno.
int cplatform_watch_make(void);
int cplatform_watch_add(int watch, int descriptor, uint64_t number);
void cplatform_watch_remove(int watch, int descriptor);
// Waits until a descriptor can be read, or its other end is closed, and returns its number; 0 when the wait was interrupted.
uint64_t cplatform_watch_next(int watch);

// eventfd(2), close-on-exec and non-blocking; -1 with errno.
int cplatform_eventfd(void);

// Sets the soft RLIMIT_FSIZE of a process to zero, so that every write to a file fails. Unblocking changes only a limit of zero,
// to the caller's own limit. Returns 0, or -1 with errno.
int cplatform_block_file_writes(int pid, int is_blocked);
// 1 if the soft RLIMIT_FSIZE of the process is zero, otherwise 0.
int cplatform_file_writes_blocked(int pid);

// pipe(2), close-on-exec; 0, or -1 with errno.
int cplatform_pipe(int ends[2]);

#endif
