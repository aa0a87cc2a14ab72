// The fencer process (see CFencer.h). It must work when the rest of the system does not, so it allocates no memory,
// takes no locks, calls no library and reads no files from disk.
//
// The fencer is a clone(2) of the agent that immediately unmaps all memory except a few pages. After that, it can only
// use its own stack, the shared page and system calls, because C library functions need the unmapped memory. All code
// that runs in the fencer is therefore marked FENCER, and its strings are stored in the shared page.
#define _GNU_SOURCE
#include "CFencer.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef SYS_close_range
#define SYS_close_range 436
#endif

enum {
    MAGIC = 0x50464331,  // "PFC1" identifies the layout of `cfencer_page`.
    PAGE_BYTES = 16384,
    STACK_BYTES = 65536,
    RSEQ_BYTES = 256,  // Larger than the rseq area of any current kernel.
    WAKE = SIGUSR1,
    // The fencer's descriptor of the shared page.
    PAGE_FD = 3,
    // If the fencer wakes up this late, it assumes that the whole host was frozen.
    OVERSLEPT_MILLISECONDS = 500,
    // If the agent is dead, the fencer keeps running for this long after a fencing, so that the next agent can report
    // it.
    REPORT_RETENTION_SECONDS = 3600,
    // Linux PIDs do not exceed 2^22.
    PID_BITS = 22,
    // The maximum number of SIGKILL rounds, which are 10 ms apart.
    KILL_ROUNDS = 100,
    // The interval at which the fencer checks that the postmaster is still suspended after the deadline.
    SUSPENSION_CHECK_MILLISECONDS = 10,
};

struct cfencer_page {
    uint32_t magic;
    // The number of processes that the last fencing killed. An agent resets it to zero to acknowledge the fencing.
    int32_t killed;
    int64_t deadline;
    int64_t fenced_at;
    // The location of the agent's argv, which the fencer overwrites with its process title.
    char *arguments;
    uint64_t arguments_bytes;
    char *stack;
    // The fencer's machine code. It is locked in memory, so that it never has to be read from a failed disk.
    char *code;
    uint64_t code_bytes;
    // The rseq(2) area of the cloned thread. It must stay mapped, because the kernel writes to it when it reschedules
    // the thread.
    char *rseq_area;
    pid_t agent;
    int descriptor;
    // String constants are stored here because the fencer unmaps the executable's data.
    char proc[8], maps[16], cwd[8], exe[8], program[16], name[16];
    char title[4096], line[512], directory[4096];
    // New fields are appended, so that an agent can still use the page of a fencer from an older release.
    int64_t suspend_at;
    // The postmaster's PID in the low PID_BITS bits and its start time in clock ticks above them, or 0 if it is
    // unknown. Both are in one word so that the update is atomic.
    int64_t server;
    // The `server` value that the fencer checked last. It is negated if the fencer could not signal that process.
    int64_t verified_server;
    char stat[8], command[8], session_title[16];
    // The kernel's page size, which is up to 64 kB on arm64.
    uint64_t memory_page_bytes;
    // How long PostgreSQL is only suspended after the deadline, in nanoseconds.
    int64_t kill_delay;
    // Whether the fencer has suspended PostgreSQL since the agent last reset this field.
    int32_t has_suspended;
    char local_client[8], wal_sender[16], wal_writer[16], background_writer[24];
    // The types of the other processes that cannot commit, each terminated by a null byte. An empty string ends the list.
    char auxiliary_types[160];
    char mount_namespace[8], own_mount_namespace[16];
    // The activities of a WAL sender that cannot commit, in the form of `auxiliary_types`.
    char sender_activities[64];
};

// ---- Code that runs in the fencer ----

// Optimization is disabled because the optimizer would emit calls to memcpy and load constants from unmapped memory.
#define FENCER __attribute__((section("fencer_text"), noinline, optnone, no_stack_protector, disable_sanitizer_instrumentation)) static

FENCER long raw_syscall(long number, long a, long b, long c, long d, long e) {
#if defined(__x86_64__)
    long result;
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8)
                     : "rcx", "r11", "memory");
    return result;
#elif defined(__aarch64__)
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
#else
#error "the fencer supports only x86-64 and aarch64"
#endif
}

FENCER int64_t now(void) {
    struct timespec time;
    raw_syscall(SYS_clock_gettime, CLOCK_BOOTTIME, (long)&time, 0, 0, 0);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

// Unmaps the range [from, to), except for the pages that the fencer needs.
FENCER void unmap_range(struct cfencer_page *page, uint64_t from, uint64_t to) {
    uint64_t retained[4][2];
    retained[0][0] = (uint64_t)page;
    retained[0][1] = (uint64_t)page + PAGE_BYTES;
    retained[1][0] = (uint64_t)page->stack;
    retained[1][1] = (uint64_t)page->stack + STACK_BYTES;
    // The process title occupies the former argv and environment.
    retained[2][0] = (uint64_t)page->arguments;
    retained[2][1] = (uint64_t)page->arguments + page->arguments_bytes;
    retained[3][0] = (uint64_t)page->rseq_area;
    retained[3][1] = page->rseq_area ? (uint64_t)page->rseq_area + RSEQ_BYTES : 0;
    uint64_t mask = page->memory_page_bytes - 1;
    for (int i = 0; i < 4; i++) {
        retained[i][0] &= ~mask;
        retained[i][1] = (retained[i][1] + mask) & ~mask;
    }
    while (from < to) {
        // Find the next range to keep, and unmap everything before it.
        uint64_t end = to, next = to;
        for (int i = 0; i < 4; i++) {
            if (retained[i][1] <= from || retained[i][0] >= end) continue;
            end = retained[i][0] > from ? retained[i][0] : from;
            next = retained[i][1];
        }
        if (end > from) raw_syscall(SYS_munmap, (long)from, (long)(end - from), 0, 0, 0);
        from = next;
    }
}

// Releases the mapping that one line of /proc/self/maps describes: "from-to rwxp offset device inode  name".
FENCER void release_mapping(struct cfencer_page *page, const char *line, int length) {
    uint64_t ends[2];
    int at = 0;
    for (int i = 0; i < 2; i++) {
        ends[i] = 0;
        for (; at < length && line[at] != '-' && line[at] != ' '; at++)
            ends[i] = ends[i] * 16 + (uint64_t)(line[at] <= '9' ? line[at] - '0' : line[at] - 'a' + 10);
        at++;
    }
    int is_writable = line[at + 1] == 'w';
    for (int spaces = 0; at < length && spaces < 3; at++) spaces += line[at] == ' ';
    int is_file = at < length && line[at] != '0';
    for (; at < length && line[at] != '['; at++) {}
    // Mappings such as [vdso] belong to the kernel.
    if (at + 1 < length && line[at + 1] == 'v') return;
    // A read-only file mapping stays mapped. Only its private copies, which the loader's relocations created, are
    // dropped.
    if (is_file && !is_writable) raw_syscall(SYS_madvise, (long)ends[0], (long)(ends[1] - ends[0]), MADV_DONTNEED, 0, 0);
    else unmap_range(page, ends[0], ends[1]);
}

FENCER void release_memory(struct cfencer_page *page) {
    char buffer[4096], line[512];
    int length = 0;
    long maps = raw_syscall(SYS_openat, AT_FDCWD, (long)page->maps, O_RDONLY, 0, 0);
    if (maps < 0) return;
    for (;;) {
        long count = raw_syscall(SYS_read, maps, (long)buffer, sizeof buffer, 0, 0);
        if (count <= 0) break;
        for (long i = 0; i < count; i++) {
            if (buffer[i] == '\n') {
                release_mapping(page, line, length);
                length = 0;
            } else if (length < (int)sizeof line) line[length++] = buffer[i];
        }
    }
    raw_syscall(SYS_close, maps, 0, 0, 0, 0);
}

FENCER void set_process_title(struct cfencer_page *page) {
    for (uint64_t i = 0, is_past_title = 0; i + 1 < page->arguments_bytes; i++) {
        is_past_title = is_past_title || !page->title[i];
        page->arguments[i] = is_past_title ? 0 : page->title[i];
    }
    raw_syscall(SYS_prctl, PR_SET_NAME, (long)page->name, 0, 0, 0);
}

// Writes "PID/NAME" to `path`, which has 32 bytes.
FENCER void format_proc_path(char *path, const char *pid, const char *name) {
    int length = 0;
    for (; pid[length] >= '0' && pid[length] <= '9' && length < 16; length++) path[length] = pid[length];
    path[length++] = '/';
    for (int i = 0; name[i]; i++) path[length++] = name[i];
    path[length] = 0;
}

// Returns whether the target of the link /proc/PID/NAME starts with `start`, or equals it if `whole` is set. If `last`
// is set, only the last path component is compared.
FENCER int link_target_matches(long proc_fd, const char *pid, const char *name, const char *start, int whole, int last) {
    char path[32], target[4096];
    int from = 0;
    format_proc_path(path, pid, name);
    long count = raw_syscall(SYS_readlinkat, proc_fd, (long)path, (long)target, sizeof target - 1, 0);
    if (count <= 0) return 0;
    target[count] = 0;
    for (int i = 0; last && i < count; i++)
        if (target[i] == '/') from = i + 1;
    int same = 0;
    for (; start[same]; same++)
        if (target[from + same] != start[same]) return 0;
    return !whole || !target[from + same];
}

// Reads the beginning of /proc/PID/NAME and returns the number of bytes read.
FENCER long read_proc_file(long proc_fd, const char *pid, const char *name, char *text, long size) {
    char path[32];
    format_proc_path(path, pid, name);
    long file = raw_syscall(SYS_openat, proc_fd, (long)path, O_RDONLY, 0, 0);
    if (file < 0) return 0;
    long count = raw_syscall(SYS_read, file, (long)text, size, 0, 0);
    raw_syscall(SYS_close, file, 0, 0, 0, 0);
    return count < 0 ? 0 : count;
}

struct process {
    long parent;
    int64_t started;
    int is_stopped;
};

// Returns false if the process does not exist, is a zombie, or is hidden by /proc.
FENCER int find_process(struct cfencer_page *page, long proc_fd, const char *pid, struct process *found) {
    char text[512];
    long count = read_proc_file(proc_fd, pid, page->stat, text, sizeof text), at = count - 1;
    // The command name (field 2) can contain any character, so fields are counted from its closing parenthesis.
    while (at > 0 && text[at] != ')') at--;
    if (at <= 0) return 0;
    char state = 0;
    int field = 2;
    found->parent = found->started = 0;
    for (at++; at < count && field <= 22; at++) {
        if (text[at] == ' ') field++;
        else if (field == 3) state = text[at];
        else if (field == 4) found->parent = found->parent * 10 + text[at] - '0';
        else if (field == 22) found->started = found->started * 10 + text[at] - '0';
    }
    found->is_stopped = state == 'T';
    return field >= 22 && state != 'Z' && state != 'X' && state != 'x';
}

FENCER void format_pid(long pid, char *digits) {
    int length = 0;
    for (long power = 1000000; power > 0; power /= 10)
        if (pid >= power) digits[length++] = (char)('0' + pid / power % 10);
    digits[length] = 0;
}

// Returns the PID of the registered postmaster, or 0 if it has exited, is hidden, or its PID was reused.
FENCER long registered_postmaster(struct cfencer_page *page, long proc_fd) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    long pid = server & (((int64_t)1 << PID_BITS) - 1);
    char digits[16];
    format_pid(pid, digits);
    struct process process;
    if (pid <= 1 || !find_process(page, proc_fd, digits, &process)) return 0;
    return process.started == server >> PID_BITS ? pid : 0;
}

struct entry {
    uint64_t inode;
    int64_t offset;
    uint16_t length;
    uint8_t type;
    char name[];
};

struct listing {
    char buffer[4096] __attribute__((aligned(8)));
    long count, at;
};

FENCER void list_processes(struct listing *listing, long proc_fd) {
    raw_syscall(SYS_lseek, proc_fd, 0, SEEK_SET, 0, 0);
    listing->count = listing->at = 0;
}

// Returns the next PID, or 0 after the last one. `name` receives the PID as a string.
FENCER long next_process(struct listing *listing, long proc_fd, const char **name) {
    for (;;) {
        if (listing->at >= listing->count) {
            listing->at = 0;
            listing->count = raw_syscall(SYS_getdents64, proc_fd, (long)listing->buffer, sizeof listing->buffer, 0, 0);
            if (listing->count <= 0) return 0;
        }
        struct entry *entry = (struct entry *)(listing->buffer + listing->at);
        listing->at += entry->length;
        long pid = 0;
        for (int i = 0; entry->name[i] >= '0' && entry->name[i] <= '9'; i++) pid = pid * 10 + entry->name[i] - '0';
        *name = entry->name;
        if (pid > 1) return pid;
    }
}

// In another mount namespace, such as a container's, the same path can denote another directory. The inodes are compared
// only then, because that can block on failed storage.
FENCER int runs_in_data_directory(struct cfencer_page *page, long proc_fd, const char *name) {
    if (!link_target_matches(proc_fd, name, page->cwd, page->directory, 1, 0)) return 0;
    char own_namespace[32], path[32];
    long count = raw_syscall(
        SYS_readlinkat, proc_fd, (long)page->own_mount_namespace, (long)own_namespace, sizeof own_namespace - 1, 0);
    if (count <= 0) return 1;
    own_namespace[count] = 0;
    if (link_target_matches(proc_fd, name, page->mount_namespace, own_namespace, 1, 0)) return 1;
    struct stat own, other;
    format_proc_path(path, name, page->cwd);
    if (raw_syscall(SYS_newfstatat, AT_FDCWD, (long)page->directory, (long)&own, 0, 0) != 0) return 1;
    if (raw_syscall(SYS_newfstatat, proc_fd, (long)path, (long)&other, 0, 0) != 0) return 1;
    return own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

// Returns whether the process title starts with "postgres: ". Every child of a postmaster has such a title, regardless
// of the executable's name.
FENCER int has_title(struct cfencer_page *page, long proc_fd, const char *name) {
    char title[16];
    long count = read_proc_file(proc_fd, name, page->command, title, sizeof title);
    for (int i = 0; page->session_title[i]; i++)
        if (i >= count || title[i] != page->session_title[i]) return 0;
    return 1;
}

// Finds an unregistered postmaster through its children. Returns 0 if there is none or if only its children are left.
FENCER long unregistered_postmaster(struct cfencer_page *page, long proc_fd) {
    struct listing listing;
    struct process process;
    const char *name;
    char digits[16];
    list_processes(&listing, proc_fd);
    while (next_process(&listing, proc_fd, &name)) {
        if (!runs_in_data_directory(page, proc_fd, name) || !has_title(page, proc_fd, name)) continue;
        // An agent that runs as PID 1 adopts orphans and must not be mistaken for the postmaster.
        if (!find_process(page, proc_fd, name, &process) || process.parent <= 1 || process.parent == page->agent) continue;
        format_pid(process.parent, digits);
        if (runs_in_data_directory(page, proc_fd, digits)) return process.parent;
    }
    return 0;
}

// The postmaster and its children are identified by PID. Other processes, such as backends whose postmaster has died,
// must match by both working directory and name, because an administrator's shell can have the same working directory.
FENCER int is_server(struct cfencer_page *page, long proc_fd, const char *name, long pid, long postmaster) {
    if (postmaster) {
        struct process process;
        if (!find_process(page, proc_fd, name, &process)) return 0;
        if (pid == postmaster || process.parent == postmaster) return 1;
    }
    return runs_in_data_directory(page, proc_fd, name)
        && (link_target_matches(proc_fd, name, page->exe, page->program, 0, 1) || has_title(page, proc_fd, name));
}

// Sends signal `number` to every PostgreSQL process except `spared`. Returns the number of processes signalled.
FENCER int signal_all(struct cfencer_page *page, long proc_fd, int number, long postmaster, long spared) {
    struct listing listing;
    const char *name;
    int found = 0;
    list_processes(&listing, proc_fd);
    for (long pid; (pid = next_process(&listing, proc_fd, &name)) > 0;) {
        if (pid == spared || !is_server(page, proc_fd, name, pid, postmaster)) continue;
        found++;
        raw_syscall(SYS_kill, pid, number, 0, 0, 0);
    }
    return found;
}

// Repeats SIGKILL until no process is left. A process that is blocked on a failed disk exits when its I/O returns, and
// cannot acknowledge a commit before then.
FENCER void kill_all(struct cfencer_page *page, long proc_fd, long postmaster, long spared) {
    for (int round = 0; round < KILL_ROUNDS && signal_all(page, proc_fd, SIGKILL, postmaster, spared) > 0; round++) {
        struct timespec pause;
        pause.tv_sec = 0;
        pause.tv_nsec = 10000000;
        raw_syscall(SYS_nanosleep, (long)&pause, 0, 0, 0, 0);
    }
}

// Sends signal `number` only to the children of the postmaster, because the agent resumes no other process.
FENCER void signal_children(struct cfencer_page *page, long proc_fd, long postmaster, int number) {
    struct listing listing;
    struct process process;
    const char *name;
    list_processes(&listing, proc_fd);
    for (long pid; (pid = next_process(&listing, proc_fd, &name)) > 0;)
        if (find_process(page, proc_fd, name, &process) && process.parent == postmaster)
            raw_syscall(SYS_kill, pid, number, 0, 0, 0);
}

FENCER int has_prefix(const char *text, const char *prefix) {
    for (int i = 0; prefix[i]; i++)
        if (text[i] != prefix[i]) return 0;
    return 1;
}

// `prefixes` consists of strings that are each terminated by a null byte. An empty string ends the list.
FENCER int has_any_prefix(const char *text, const char *prefixes) {
    for (; *prefixes; prefixes++) {
        if (has_prefix(text, prefixes)) return 1;
        while (*prefixes) prefixes++;
    }
    return 0;
}

// Returns the text after "[local]" or after a port as in "10.0.0.7(4711)", or NULL if there is neither. Only the title of a
// process with a client has one.
FENCER const char *after_client_address(struct cfencer_page *page, const char *text) {
    for (; *text; text++) {
        if (!has_prefix(text, page->local_client) && !(text[0] == '(' && text[1] >= '0' && text[1] <= '9')) continue;
        while (*text && *text != ' ') text++;
        return *text ? text + 1 : text;
    }
    return NULL;
}

// Returns whether `type` belongs to a WAL sender that cannot commit. Any other WAL sender can run SQL. With
// `update_process_title = off`, a title with only the role and the address is taken for that of a physical sender.
FENCER int is_streaming(struct cfencer_page *page, const char *type, const char *activity) {
    int words = 1;
    for (const char *at = type; *at; at++) words += at[0] == ' ' && at[1] && at[1] != ' ';
    return has_prefix(type, page->wal_sender) && (words == 3 || has_any_prefix(activity, page->sender_activities));
}

// The kinds of children that a postmaster has.
enum { HAS_WAL_WRITER = 1, HAS_BACKGROUND_WRITER = 2, HAS_AUXILIARY = 4, MIGHT_COMMIT = 8, ANY_KIND = 15 };

// Classifies a child by its title, such as "postgres: shop: checkpointer". An unknown type might commit. A child without
// a title has not begun a session, and never does if the server is shutting down.
FENCER int kind_of_child(struct cfencer_page *page, long proc_fd, const char *name) {
    char title[512];
    title[read_proc_file(proc_fd, name, page->command, title, sizeof title - 1)] = 0;
    if (!has_prefix(title, page->session_title)) return 0;
    const char *type = title;
    for (const char *at = title; *at; at++)
        if (at[0] == ':' && at[1] == ' ') type = at + 2;
    // The title of a session starts with its role, which can have any name.
    const char *activity = after_client_address(page, type);
    if (activity) return is_streaming(page, type, activity) ? HAS_AUXILIARY : MIGHT_COMMIT;
    if (has_prefix(type, page->wal_writer)) return HAS_WAL_WRITER;
    if (has_prefix(type, page->background_writer)) return HAS_BACKGROUND_WRITER;
    return has_any_prefix(type, page->auxiliary_types) ? HAS_AUXILIARY : MIGHT_COMMIT;
}

FENCER int kinds_of_children(struct cfencer_page *page, long proc_fd, long postmaster) {
    struct listing listing;
    struct process process;
    const char *name;
    int kinds = 0;
    list_processes(&listing, proc_fd);
    while (next_process(&listing, proc_fd, &name))
        if (find_process(page, proc_fd, name, &process) && process.parent == postmaster)
            kinds |= kind_of_child(page, proc_fd, name);
    return kinds;
}

// A running primary has both writers, and a server in recovery has a startup process. A server that has neither is
// shutting down, or is between a crash and its restart. The caller rules out that restart by sending SIGINT.
FENCER int is_past_last_commit(int kinds) {
    return (kinds & HAS_AUXILIARY) && !(kinds & MIGHT_COMMIT)
        && !((kinds & HAS_WAL_WRITER) && (kinds & HAS_BACKGROUND_WRITER));
}

FENCER int is_agent_alive(struct cfencer_page *page) { return raw_syscall(SYS_getppid, 0, 0, 0, 0, 0) == page->agent; }

// Takes the mildest step that ends all commits. A server that can no longer commit completes its shutdown. A server
// with a child of one of the `suspendable` kinds stays suspended if the agent is there to resume it. Any other server is
// killed. Returns whether the server is suspended.
//
// The processes are stopped first. Otherwise the postmaster would restart killed children, and a surviving backend could
// finish a commit. The postmaster is killed last, because its children are identified by its PID.
FENCER int fence(struct cfencer_page *page, int suspendable) {
    long proc_fd = raw_syscall(SYS_openat, AT_FDCWD, (long)page->proc, O_RDONLY | O_DIRECTORY, 0, 0);
    if (proc_fd < 0) return 0;
    long postmaster = registered_postmaster(page, proc_fd);
    if (!postmaster) postmaster = unregistered_postmaster(page, proc_fd);
    if (postmaster) {
        raw_syscall(SYS_kill, postmaster, SIGSTOP, 0, 0, 0);
        signal_children(page, proc_fd, postmaster, SIGSTOP);
        int kinds = kinds_of_children(page, proc_fd, postmaster);
        int is_stopping = is_past_last_commit(kinds);
        int is_suspended = !is_stopping && (kinds & suspendable) && is_agent_alive(page);
        if (is_stopping) {
            raw_syscall(SYS_kill, postmaster, SIGINT, 0, 0, 0);
            signal_children(page, proc_fd, postmaster, SIGCONT);
            raw_syscall(SYS_kill, postmaster, SIGCONT, 0, 0, 0);
        } else if (is_suspended) {
            // The first scan misses a child that the postmaster was creating.
            signal_children(page, proc_fd, postmaster, SIGSTOP);
            __atomic_store_n(&page->has_suspended, 1, __ATOMIC_SEQ_CST);
        }
        if (is_stopping || is_suspended) {
            raw_syscall(SYS_close, proc_fd, 0, 0, 0, 0);
            return is_suspended;
        }
    }
    int killed = signal_all(page, proc_fd, SIGSTOP, postmaster, 0);
    if (postmaster) kill_all(page, proc_fd, postmaster, postmaster);
    kill_all(page, proc_fd, postmaster, 0);
    raw_syscall(SYS_close, proc_fd, 0, 0, 0, 0);
    if (killed == 0) return 0;
    page->killed = killed;
    __atomic_store_n(&page->fenced_at, now(), __ATOMIC_RELEASE);
    struct pollfd error;
    error.fd = 2;
    error.events = POLLOUT;
    struct timespec no_wait;
    no_wait.tv_sec = no_wait.tv_nsec = 0;
    if (raw_syscall(SYS_ppoll, (long)&error, 1, (long)&no_wait, 0, 0) != 1) return 0;
    int length = 0;
    while (page->line[length]) length++;
    raw_syscall(SYS_write, 2, (long)page->line, length, 0, 0);
    return 0;
}

FENCER int is_postmaster_suspended(struct cfencer_page *page) {
    long proc_fd = raw_syscall(SYS_openat, AT_FDCWD, (long)page->proc, O_RDONLY | O_DIRECTORY, 0, 0);
    if (proc_fd < 0) return 0;
    long postmaster = registered_postmaster(page, proc_fd);
    char digits[16];
    format_pid(postmaster, digits);
    struct process process;
    int is_stopped = postmaster && find_process(page, proc_fd, digits, &process) && process.is_stopped;
    raw_syscall(SYS_close, proc_fd, 0, 0, 0, 0);
    return is_stopped;
}

// Records in the shared page whether the fencer can find and signal the registered postmaster.
FENCER void verify_postmaster(struct cfencer_page *page) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    if (!server || page->verified_server == server || page->verified_server == -server) return;
    long proc_fd = raw_syscall(SYS_openat, AT_FDCWD, (long)page->proc, O_RDONLY | O_DIRECTORY, 0, 0);
    long postmaster = proc_fd < 0 ? 0 : registered_postmaster(page, proc_fd);
    if (proc_fd >= 0) raw_syscall(SYS_close, proc_fd, 0, 0, 0, 0);
    int is_seen = postmaster && raw_syscall(SYS_kill, postmaster, 0, 0, 0, 0) == 0;
    __atomic_store_n(&page->verified_server, is_seen ? server : -server, __ATOMIC_RELEASE);
}

struct timer {
    struct timespec interval, at;
};

FENCER void enforce_deadlines(struct cfencer_page *page) {
    uint64_t signals = (uint64_t)1 << (WAKE - 1);
    int64_t handled_deadline = CFENCER_NEVER, handled_suspension = CFENCER_NEVER;
    // The last deadline that has passed, and when the fencer noticed that. The host might have been frozen in between.
    int64_t passed_deadline = CFENCER_NEVER, noticed_at = 0;
    char signal_info[128];
    struct timer timer;
    struct pollfd events[2];
    events[0].fd = (int)raw_syscall(SYS_signalfd4, -1, (long)&signals, sizeof signals, SFD_NONBLOCK, 0);
    // CLOCK_BOOTTIME advances during a system suspend, so an overdue timer fires as soon as the host resumes.
    events[1].fd = (int)raw_syscall(SYS_timerfd_create, CLOCK_BOOTTIME, 0, 0, 0, 0);
    events[0].events = events[1].events = POLLIN;
    for (;;) {
        verify_postmaster(page);
        int64_t deadline = __atomic_load_n(&page->deadline, __ATOMIC_ACQUIRE), time = now();
        if (deadline <= time && deadline != handled_deadline) {
            int is_new = deadline != passed_deadline;
            if (is_new) noticed_at = time;
            passed_deadline = deadline;
            int may_suspend = time - noticed_at < __atomic_load_n(&page->kill_delay, __ATOMIC_ACQUIRE);
            // Any program of the same user can resume PostgreSQL.
            int stays_suspended = !is_new && may_suspend && is_agent_alive(page) && is_postmaster_suspended(page);
            if (!stays_suspended && !fence(page, may_suspend ? HAS_WAL_WRITER : 0)) {
                handled_deadline = deadline;
                continue;
            }
            deadline = now() + (int64_t)SUSPENSION_CHECK_MILLISECONDS * 1000000;
        }
        // The agent should have suspended PostgreSQL by this time. If only the agent is late, fencing at the deadline
        // is early enough. If the fencer itself wakes up late, the whole host was frozen and another member might
        // already be the leader. The other hosts might have been frozen too, so the agent decides whether it resumes.
        int64_t suspend_at = __atomic_load_n(&page->suspend_at, __ATOMIC_ACQUIRE);
        if (suspend_at <= time && suspend_at != handled_suspension) {
            if (time - suspend_at > (int64_t)OVERSLEPT_MILLISECONDS * 1000000) fence(page, ANY_KIND);
            handled_suspension = suspend_at;
            continue;
        }
        if (deadline == handled_deadline) deadline = CFENCER_NEVER;
        // The fencer exits when the agent is dead and no deadline is set. It waits first if a fencing has not been
        // acknowledged.
        if (deadline == CFENCER_NEVER && !is_agent_alive(page)) {
            int64_t end = page->fenced_at + (int64_t)REPORT_RETENTION_SECONDS * 1000000000;
            if (!page->killed || end <= time) return;
            deadline = end;
        }
        if (suspend_at != handled_suspension && suspend_at < deadline) deadline = suspend_at;
        timer.interval.tv_sec = timer.interval.tv_nsec = 0;
        // Zero disarms the timer.
        timer.at.tv_sec = deadline == CFENCER_NEVER ? 0 : deadline / 1000000000;
        timer.at.tv_nsec = deadline == CFENCER_NEVER ? 0 : deadline % 1000000000;
        raw_syscall(SYS_timerfd_settime, events[1].fd, TIMER_ABSTIME, (long)&timer, 0, 0);
        raw_syscall(SYS_ppoll, (long)events, 2, 0, 0, 0);
        raw_syscall(SYS_read, events[0].fd, (long)signal_info, sizeof signal_info, 0, 0);
    }
}

FENCER int fencer_main(void *argument) {
    struct cfencer_page *page = argument;
    raw_syscall(SYS_setsid, 0, 0, 0, 0, 0);
    // The agent's exit wakes the fencer. The exit of one of the agent's threads can cause a spurious wake-up.
    raw_syscall(SYS_prctl, PR_SET_PDEATHSIG, WAKE, 0, 0, 0);
    raw_syscall(SYS_dup3, page->descriptor, PAGE_FD, 0, 0, 0);
    raw_syscall(SYS_close, 0, 0, 0, 0, 0);
    raw_syscall(SYS_close, 1, 0, 0, 0, 0);
    // The inherited working directory might be the data directory. The fencer would then be mistaken for a PostgreSQL
    // process and would prevent the volume from being unmounted.
    raw_syscall(SYS_chdir, (long)page->proc, 0, 0, 0, 0);
    if (raw_syscall(SYS_close_range, PAGE_FD + 1, 0xffffffff, 0, 0, 0) < 0)
        for (int i = PAGE_FD + 1; i < 65536; i++) raw_syscall(SYS_close, i, 0, 0, 0, 0);
    set_process_title(page);
    release_memory(page);
    raw_syscall(SYS_mlock, (long)page->code, (long)page->code_bytes, 0, 0, 0);
    raw_syscall(SYS_mlock, (long)page->stack, STACK_BYTES, 0, 0, 0);
    raw_syscall(SYS_mlock, (long)page, PAGE_BYTES, 0, 0, 0);
    // Request real-time priority. Without it, an overloaded host delays the fencer as much as the agent.
    int priority = 1;
    raw_syscall(SYS_sched_setscheduler, 0, SCHED_FIFO, (long)&priority, 0, 0);
    enforce_deadlines(page);
    raw_syscall(SYS_exit_group, 0, 0, 0, 0, 0);
    return 0;
}

// ---- Code that runs in the agent ----

extern char __start_fencer_text[] __attribute__((visibility("hidden")));
extern char __stop_fencer_text[] __attribute__((visibility("hidden")));

_Static_assert(sizeof(struct cfencer_page) <= PAGE_BYTES, "struct cfencer_page does not fit in PAGE_BYTES");

// Finds the address range of this process's argv and of the environment, which follows it.
static void find_arguments(struct cfencer_page *page) {
    char text[4096];
    int file = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    ssize_t count = file < 0 ? -1 : read(file, text, sizeof text - 1);
    if (file >= 0) close(file);
    if (count <= 0) return;
    text[count] = 0;
    // The command name (field 2) can contain any character, so fields are counted from its closing parenthesis.
    char *field = strrchr(text, ')');
    uint64_t ends[4] = {0};
    for (int number = 3; field && number <= 51; number++) {
        field = strchr(field + 1, ' ');
        if (field && number >= 48) ends[number - 48] = strtoull(field + 1, NULL, 10);
    }
    if (!ends[0] || ends[3] <= ends[0]) return;
    page->arguments = (char *)ends[0];
    page->arguments_bytes = ends[3] - ends[0];
}

static void initialize_constants(struct cfencer_page *page) {
    strcpy(page->proc, "/proc");
    strcpy(page->maps, "/proc/self/maps");
    strcpy(page->cwd, "cwd");
    strcpy(page->exe, "exe");
    strcpy(page->mount_namespace, "ns/mnt");
    strcpy(page->own_mount_namespace, "self/ns/mnt");
    strcpy(page->program, "postgres");
    strcpy(page->stat, "stat");
    strcpy(page->command, "cmdline");
    // PostgreSQL uses this title prefix for every process except the postmaster.
    strcpy(page->session_title, "postgres: ");
    strcpy(page->name, "patroni-fencer");
    strcpy(page->local_client, "[local]");
    strcpy(page->wal_sender, "walsender ");
    strcpy(page->wal_writer, "walwriter");
    strcpy(page->background_writer, "background writer");
    static const char types[] = "checkpointer\0archiver\0logger\0syslogger\0stats collector\0io worker\0autovacuum worker\0"
                                "walsummarizer\0wal summarizer\0";
    _Static_assert(sizeof types <= sizeof page->auxiliary_types, "the process types do not fit in the page");
    memcpy(page->auxiliary_types, types, sizeof types);
    static const char activities[] = "streaming\0START_REPLICATION\0BASE_BACKUP\0sending\0";
    _Static_assert(sizeof activities <= sizeof page->sender_activities, "the activities do not fit in the page");
    memcpy(page->sender_activities, activities, sizeof activities);
}

static void initialize_page(struct cfencer_page *page, const char *directory, const char *title, const char *line) {
    find_arguments(page);
    page->memory_page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t code = (uint64_t)__start_fencer_text & ~(page->memory_page_bytes - 1);
    page->code = (char *)code;
    page->code_bytes = (uint64_t)__stop_fencer_text - code;
    // glibc registers this memory since 2.35. The lookup is at run time, because a binary linked for an older glibc also runs on newer ones.
    const ptrdiff_t *rseq_offset = dlsym(RTLD_DEFAULT, "__rseq_offset");
    if (rseq_offset) page->rseq_area = (char *)__builtin_thread_pointer() + *rseq_offset;
    page->agent = getpid();
    page->deadline = CFENCER_NEVER;
    page->suspend_at = CFENCER_NEVER;
    initialize_constants(page);
    strncpy(page->title, title, sizeof page->title - 1);
    strncpy(page->line, line, sizeof page->line - 1);
    strcpy(page->directory, directory);
    page->magic = MAGIC;
}

int cfencer_start(const char *directory, const char *title, const char *line, struct cfencer_page **result, pid_t *pid) {
    if (strlen(directory) >= sizeof(((struct cfencer_page *)0)->directory)) return ENAMETOOLONG;
    int descriptor = memfd_create("patroni-fencer", MFD_CLOEXEC);
    if (descriptor < 0) return errno;
    int error_code = 0;
    struct cfencer_page *page = MAP_FAILED;
    char *stack = MAP_FAILED;
    if (ftruncate(descriptor, PAGE_BYTES) == 0)
        page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    if (page != MAP_FAILED) stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack == MAP_FAILED) {
        error_code = errno;
    } else {
        initialize_page(page, directory, title, line);
        page->stack = stack;
        page->descriptor = descriptor;
        // The fencer inherits this signal mask, so only SIGKILL terminates it and none of the agent's handlers runs in
        // it.
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        *pid = clone(fencer_main, stack + STACK_BYTES, SIGCHLD, page);
        if (*pid < 0) error_code = errno;
        pthread_sigmask(SIG_SETMASK, &before, NULL);
        munmap(stack, STACK_BYTES);
    }
    close(descriptor);
    if (error_code && page != MAP_FAILED) munmap(page, PAGE_BYTES);
    if (!error_code) *result = page;
    return error_code;
}

struct cfencer_page *cfencer_find(pid_t pid, const char *directory) {
    char path[64];
    struct stat status;
    snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)pid, PAGE_FD);
    int descriptor = open(path, O_RDWR | O_CLOEXEC);
    if (descriptor < 0) return NULL;
    struct cfencer_page *page = MAP_FAILED;
    if (fstat(descriptor, &status) == 0 && status.st_size == PAGE_BYTES)
        page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    close(descriptor);
    if (page == MAP_FAILED) return NULL;
    if (page->magic == MAGIC && strncmp(page->directory, directory, sizeof page->directory) == 0) return page;
    munmap(page, PAGE_BYTES);
    return NULL;
}

void cfencer_unmap(struct cfencer_page *page) { munmap(page, PAGE_BYTES); }

void cfencer_set_deadline(struct cfencer_page *page, int64_t deadline) {
    __atomic_store_n(&page->deadline, deadline, __ATOMIC_RELEASE);
}

int64_t cfencer_deadline(const struct cfencer_page *page) { return __atomic_load_n(&page->deadline, __ATOMIC_ACQUIRE); }

void cfencer_set_suspend_at(struct cfencer_page *page, int64_t moment) {
    __atomic_store_n(&page->suspend_at, moment, __ATOMIC_RELEASE);
}

int64_t cfencer_suspend_at(const struct cfencer_page *page) { return __atomic_load_n(&page->suspend_at, __ATOMIC_ACQUIRE); }

void cfencer_set_kill_delay(struct cfencer_page *page, int64_t nanoseconds) {
    __atomic_store_n(&page->kill_delay, nanoseconds, __ATOMIC_RELEASE);
}

int cfencer_take_suspension(struct cfencer_page *page) {
    return __atomic_exchange_n(&page->has_suspended, 0, __ATOMIC_SEQ_CST);
}

int cfencer_is_past_last_commit(pid_t postmaster) {
    struct cfencer_page page = {0};
    initialize_constants(&page);
    int proc_fd = open(page.proc, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (proc_fd < 0) return 0;
    int result = is_past_last_commit(kinds_of_children(&page, proc_fd, postmaster));
    close(proc_fd);
    return result;
}

int cfencer_wake_signal(void) { return WAKE; }

int64_t cfencer_fenced_at(const struct cfencer_page *page, int32_t *killed) {
    int64_t at = __atomic_load_n(&page->fenced_at, __ATOMIC_ACQUIRE);
    *killed = page->killed;
    return at;
}

void cfencer_acknowledge(struct cfencer_page *page) { page->killed = 0; }

void cfencer_set_server(struct cfencer_page *page, pid_t pid, uint64_t started) {
    __atomic_store_n(&page->server, (int64_t)(started << PID_BITS | (uint64_t)pid), __ATOMIC_RELEASE);
}

pid_t cfencer_server(const struct cfencer_page *page, uint64_t *started) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    *started = (uint64_t)server >> PID_BITS;
    return (pid_t)(server & (((int64_t)1 << PID_BITS) - 1));
}

int cfencer_can_signal_server(const struct cfencer_page *page) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE), verified_server = __atomic_load_n(&page->verified_server, __ATOMIC_ACQUIRE);
    return verified_server == server ? 1 : verified_server == -server ? 0 : -1;
}
