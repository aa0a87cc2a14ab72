// The fencer is a process that suspends or kills PostgreSQL when the lease expires, even if the agent is frozen or dead.
#ifndef CFENCER_H
#define CFENCER_H

#include <stdint.h>
#include <sys/types.h>

// A deadline that never expires.
#define CFENCER_NEVER INT64_MAX

// The memory that the agent and the fencer share. A restarted agent finds it through the fencer's /proc/PID/fd/3.
struct cfencer_page;

// Starts a fencer for the data directory `directory`, a path without symbolic links. `title` is the process title, and
// `line` is the message that the fencer writes to standard error after it has killed PostgreSQL. Returns 0 or an errno.
int cfencer_start(const char *directory, const char *title, const char *line, struct cfencer_page **page, pid_t *pid);

// Maps the page of a fencer that another process started for `directory`. Returns NULL if `pid` is not a fencer or
// guards a different directory.
struct cfencer_page *cfencer_find(pid_t pid, const char *directory);
void cfencer_unmap(struct cfencer_page *page);

// The deadline is in nanoseconds of CLOCK_BOOTTIME. After changing it, send `cfencer_wake_signal` to the fencer.
void cfencer_set_deadline(struct cfencer_page *page, int64_t deadline);
int64_t cfencer_deadline(const struct cfencer_page *page);
// Sets the time at which the agent will suspend PostgreSQL, unless it sets a later time first. If the fencer wakes up
// long after that time, the whole host was frozen, and the fencer suspends PostgreSQL itself. The wake signal is only
// required if no time was set before.
void cfencer_set_suspend_at(struct cfencer_page *page, int64_t moment);
int64_t cfencer_suspend_at(const struct cfencer_page *page);
// Returns 1 once after the fencer has suspended PostgreSQL. Only the agent resumes it.
int cfencer_take_suspension(struct cfencer_page *page);
// Returns 1 if the postmaster has no child that could commit or become able to. That is final if the postmaster has
// received SIGINT before the call. The fencer does not kill such a server.
int cfencer_is_past_last_commit(pid_t postmaster);

// After the deadline, a running primary is only suspended for this time, unless the agent is dead. A new deadline cancels
// the kill. The initial value is 0.
void cfencer_set_kill_delay(struct cfencer_page *page, int64_t nanoseconds);
// Registers the postmaster. Its start time `started`, in clock ticks since boot, protects against PID reuse. The fencer
// kills the postmaster and all its children, regardless of their names and working directories. Send the wake signal to
// make the fencer verify that it can do so.
void cfencer_set_server(struct cfencer_page *page, pid_t pid, uint64_t started);
pid_t cfencer_server(const struct cfencer_page *page, uint64_t *started);
// Returns 1 if the fencer can find and signal the postmaster, 0 if it cannot, and -1 if it has not checked yet.
int cfencer_can_signal_server(const struct cfencer_page *page);
// Returns the signal that makes the fencer read the shared page again.
int cfencer_wake_signal(void);
// Returns the time of the last fencing, or 0 if there was none. `killed` receives the number of killed processes, which
// is 0 after `cfencer_acknowledge`.
int64_t cfencer_fenced_at(const struct cfencer_page *page, int32_t *killed);
// Acknowledges the last fencing, so that the fencer does not keep running to report it to the next agent.
void cfencer_acknowledge(struct cfencer_page *page);

#endif
