// See CFencer.h. Written in C, as it must go on when nothing else does: no allocation, no lock, no library, no file.
//
// The fencer is a copy of the agent (clone(2)) that gives back all memory but its own few pages at once. From then on it may
// only use its own stack, the shared page and system calls: functions of the C library need memory that is gone. That is
// why everything that runs in it is marked FENCER, and why texts come with the page.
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
    MAGIC = 0x50464331,  // "PFC1": the layout below; another layout, another number
    PAGE_BYTES = 16384,
    STACK_BYTES = 65536,
    RSEQ_BYTES = 256,  // no kernel uses that much yet
    WAKE = SIGUSR1,
    // The fencer's descriptor of the shared page.
    PAGE_FD = 3,
    // A fencer that wakes up this much too late has stood still together with the whole machine.
    OVERSLEPT_MILLISECONDS = 500,
    // For so long after a strike the next agent can learn of it, if the agent was killed.
    MEMORY_SECONDS = 3600,
    // No kernel gives out higher pids than 2^22.
    PID_BITS = 22,
    // How often the fencer checks whether all processes have ended, with a pause of 10 ms.
    ROUNDS = 100,
};

struct cfencer_page {
    uint32_t magic;
    // Processes that the last strike ended; zero again once an agent has taken note.
    int32_t ended;
    int64_t deadline;
    int64_t struck_at;
    // Where the agent's arguments lie, for the title.
    char *arguments;
    uint64_t arguments_bytes;
    char *stack;
    // The code that runs in the fencer: it must not have to come from a dead disk.
    char *code;
    uint64_t code_bytes;
    // The kernel writes here whenever it moves the thread that the fencer was copied from (rseq(2)).
    char *kernels;
    pid_t agent;
    int descriptor;
    // Texts, as the fencer has no constants of its own.
    char proc[8], maps[16], cwd[8], exe[8], program[16], name[16];
    char title[4096], line[512], directory[4096];
    // These stand at the end, where an older agent's fencer has nothing: its page must stay readable.
    int64_t held_from;
    // The postmaster: its pid, and above PID_BITS when it was started, in clock ticks since boot. One word, so that an agent that is
    // frozen while it writes leaves the old one or the new one. 0: none is known.
    int64_t server;
    // The `server` value that the fencer looked for last: unchanged if it saw the process, negated if not.
    int64_t seen;
    char stat[8], command[8], session_title[16];
    // The kernel's page size, which is up to 64 kB on arm64.
    uint64_t memory_page_bytes;
};

// ---- what runs in the fencer ----

// Not optimised: an optimiser would call memcpy, or fetch constants from memory that is gone.
#define FENCER __attribute__((section("fencer_text"), noinline, optnone, no_stack_protector)) static

FENCER long call(long number, long a, long b, long c, long d, long e) {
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
#error "the fencer knows the system calls of x86-64 and aarch64"
#endif
}

FENCER int64_t now(void) {
    struct timespec time;
    call(SYS_clock_gettime, CLOCK_BOOTTIME, (long)&time, 0, 0, 0);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

// Gives back [from, to) except for what the fencer lives on.
FENCER void give_back(struct cfencer_page *page, uint64_t from, uint64_t to) {
    uint64_t kept[4][2];
    kept[0][0] = (uint64_t)page;
    kept[0][1] = (uint64_t)page + PAGE_BYTES;
    kept[1][0] = (uint64_t)page->stack;
    kept[1][1] = (uint64_t)page->stack + STACK_BYTES;
    // The title and what lies above it.
    kept[2][0] = (uint64_t)page->arguments;
    kept[2][1] = (uint64_t)page->arguments + page->arguments_bytes;
    kept[3][0] = (uint64_t)page->kernels;
    kept[3][1] = page->kernels ? (uint64_t)page->kernels + RSEQ_BYTES : 0;
    uint64_t mask = page->memory_page_bytes - 1;
    for (int i = 0; i < 4; i++) {
        kept[i][0] &= ~mask;
        kept[i][1] = (kept[i][1] + mask) & ~mask;
    }
    while (from < to) {
        // The next kept part, and what lies before it.
        uint64_t end = to, next = to;
        for (int i = 0; i < 4; i++) {
            if (kept[i][1] <= from || kept[i][0] >= end) continue;
            end = kept[i][0] > from ? kept[i][0] : from;
            next = kept[i][1];
        }
        if (end > from) call(SYS_munmap, (long)from, (long)(end - from), 0, 0, 0);
        from = next;
    }
}

// One line of /proc/self/maps: "from-to rwxp offset device inode  name".
FENCER void give_back_mapping(struct cfencer_page *page, const char *line, int length) {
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
    // [vdso] and its like belong to the kernel.
    if (at + 1 < length && line[at + 1] == 'v') return;
    // Pages of a file that can't be written any more were changed by the loader; the file still has them as they were.
    if (is_file && !is_writable) call(SYS_madvise, (long)ends[0], (long)(ends[1] - ends[0]), MADV_DONTNEED, 0, 0);
    else give_back(page, ends[0], ends[1]);
}

FENCER void shrink(struct cfencer_page *page) {
    char buffer[4096], line[512];
    int length = 0;
    long maps = call(SYS_openat, AT_FDCWD, (long)page->maps, O_RDONLY, 0, 0);
    if (maps < 0) return;
    for (;;) {
        long count = call(SYS_read, maps, (long)buffer, sizeof buffer, 0, 0);
        if (count <= 0) break;
        for (long i = 0; i < count; i++) {
            if (buffer[i] == '\n') {
                give_back_mapping(page, line, length);
                length = 0;
            } else if (length < (int)sizeof line) line[length++] = buffer[i];
        }
    }
    call(SYS_close, maps, 0, 0, 0, 0);
}

FENCER void show_title(struct cfencer_page *page) {
    for (uint64_t i = 0, ended = 0; i + 1 < page->arguments_bytes; i++) {
        ended = ended || !page->title[i];
        page->arguments[i] = ended ? 0 : page->title[i];
    }
    call(SYS_prctl, PR_SET_NAME, (long)page->name, 0, 0, 0);
}

// Whether the link /proc/PID/NAME leads to a path that begins with `start`, or is equal to it (`whole`). `last` compares only what
// follows the last slash.
FENCER int leads_to(long folder, const char *pid, const char *name, const char *start, int whole, int last) {
    char path[32], target[4096];
    int length = 0, from = 0;
    for (; pid[length] && length < 16; length++) path[length] = pid[length];
    path[length++] = '/';
    for (int i = 0; name[i]; i++) path[length++] = name[i];
    path[length] = 0;
    long count = call(SYS_readlinkat, folder, (long)path, (long)target, sizeof target - 1, 0);
    if (count <= 0) return 0;
    target[count] = 0;
    for (int i = 0; last && i < count; i++)
        if (target[i] == '/') from = i + 1;
    int same = 0;
    for (; start[same]; same++)
        if (target[from + same] != start[same]) return 0;
    return !whole || !target[from + same];
}

// Reads the beginning of /proc/PID/NAME and returns how much that is.
FENCER long read_start(long folder, const char *pid, const char *name, char *text, long size) {
    char path[32];
    int length = 0;
    for (; pid[length] >= '0' && pid[length] <= '9' && length < 16; length++) path[length] = pid[length];
    path[length++] = '/';
    for (int i = 0; name[i]; i++) path[length++] = name[i];
    path[length] = 0;
    long file = call(SYS_openat, folder, (long)path, O_RDONLY, 0, 0);
    if (file < 0) return 0;
    long count = call(SYS_read, file, (long)text, size, 0, 0);
    call(SYS_close, file, 0, 0, 0, 0);
    return count < 0 ? 0 : count;
}

struct process {
    long parent;
    int64_t started;
};

// False when there is no such process, when it is a zombie, or when /proc hides it.
FENCER int find_process(struct cfencer_page *page, long folder, const char *pid, struct process *found) {
    char text[512];
    long count = read_start(folder, pid, page->stat, text, sizeof text), at = count - 1;
    // The name may hold anything, so the fields are counted from its closing bracket, which ends the second.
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
    return field >= 22 && state != 'Z' && state != 'X' && state != 'x';
}

FENCER void spell(long pid, char *digits) {
    int length = 0;
    for (long power = 1000000; power > 0; power /= 10)
        if (pid >= power) digits[length++] = (char)('0' + pid / power % 10);
    digits[length] = 0;
}

// The pid of the postmaster that the agent has named; 0 when it is gone or hidden, or when another process has its pid by now.
FENCER long living_postmaster(struct cfencer_page *page, long folder) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    long pid = server & (((int64_t)1 << PID_BITS) - 1);
    char digits[16];
    spell(pid, digits);
    struct process process;
    if (pid <= 1 || !find_process(page, folder, digits, &process)) return 0;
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

FENCER void list_processes(struct listing *listing, long folder) {
    call(SYS_lseek, folder, 0, SEEK_SET, 0, 0);
    listing->count = listing->at = 0;
}

// The next pid and its spelling; 0 after the last.
FENCER long next_process(struct listing *listing, long folder, const char **name) {
    for (;;) {
        if (listing->at >= listing->count) {
            listing->at = 0;
            listing->count = call(SYS_getdents64, folder, (long)listing->buffer, sizeof listing->buffer, 0, 0);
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

FENCER int works_here(struct cfencer_page *page, long folder, const char *name) {
    return leads_to(folder, name, page->cwd, page->directory, 1, 0);
}

// Every process that a postmaster starts has such a title, whatever the program's file is called.
FENCER int has_title(struct cfencer_page *page, long folder, const char *name) {
    char title[16];
    long count = read_start(folder, name, page->command, title, sizeof title);
    for (int i = 0; page->session_title[i]; i++)
        if (i >= count || title[i] != page->session_title[i]) return 0;
    return 1;
}

// Finds a postmaster that the agent has not named yet, by its children. 0: there is none, or they have outlived it.
FENCER long unnamed_postmaster(struct cfencer_page *page, long folder) {
    struct listing listing;
    struct process process;
    const char *name;
    char digits[16];
    list_processes(&listing, folder);
    while (next_process(&listing, folder, &name)) {
        if (!works_here(page, folder, name) || !has_title(page, folder, name)) continue;
        // An agent that is the first process adopts orphans, and is no postmaster.
        if (!find_process(page, folder, name, &process) || process.parent <= 1 || process.parent == page->agent) continue;
        spell(process.parent, digits);
        if (works_here(page, folder, digits)) return process.parent;
    }
    return 0;
}

// The postmaster and its children are recognised by their pids. Other processes, such as sessions that have outlived their
// postmaster, are recognised by working directory and name together: an administrator's shell may work there, too.
FENCER int is_server(struct cfencer_page *page, long folder, const char *name, long pid, long postmaster) {
    if (postmaster) {
        struct process process;
        if (!find_process(page, folder, name, &process)) return 0;
        if (pid == postmaster || process.parent == postmaster) return 1;
    }
    return works_here(page, folder, name)
        && (leads_to(folder, name, page->exe, page->program, 0, 1) || has_title(page, folder, name));
}

// Sends `number` to every process of PostgreSQL but `spared`; returns how many there were.
FENCER int signal_all(struct cfencer_page *page, long folder, int number, long postmaster, long spared) {
    struct listing listing;
    const char *name;
    int found = 0;
    list_processes(&listing, folder);
    for (long pid; (pid = next_process(&listing, folder, &name)) > 0;) {
        if (pid == spared || !is_server(page, folder, name, pid, postmaster)) continue;
        found++;
        call(SYS_kill, pid, number, 0, 0, 0);
    }
    return found;
}

// Repeats SIGKILL until no process is left. One that waits for a dead disk ends when the disk answers, and can't report a commit
// to its client before.
FENCER void kill_all(struct cfencer_page *page, long folder, long postmaster, long spared) {
    for (int round = 0; round < ROUNDS && signal_all(page, folder, SIGKILL, postmaster, spared) > 0; round++) {
        struct timespec pause;
        pause.tv_sec = 0;
        pause.tv_nsec = 10000000;
        call(SYS_nanosleep, (long)&pause, 0, 0, 0, 0);
    }
}

// All processes are stopped before any is killed: a living postmaster would answer the death of a child by starting others, and
// a child that outlives it could still finish a commit. The postmaster goes last, as its children are recognised by its pid.
FENCER void strike(struct cfencer_page *page) {
    long folder = call(SYS_openat, AT_FDCWD, (long)page->proc, O_RDONLY | O_DIRECTORY, 0, 0);
    if (folder < 0) return;
    long postmaster = living_postmaster(page, folder);
    if (!postmaster) postmaster = unnamed_postmaster(page, folder);
    if (postmaster) call(SYS_kill, postmaster, SIGSTOP, 0, 0, 0);
    int ended = signal_all(page, folder, SIGSTOP, postmaster, 0);
    if (postmaster) kill_all(page, folder, postmaster, postmaster);
    kill_all(page, folder, postmaster, 0);
    call(SYS_close, folder, 0, 0, 0, 0);
    if (ended == 0) return;
    page->ended = ended;
    __atomic_store_n(&page->struck_at, now(), __ATOMIC_RELEASE);
    struct pollfd error;
    error.fd = 2;
    error.events = POLLOUT;
    struct timespec at_once;
    at_once.tv_sec = at_once.tv_nsec = 0;
    if (call(SYS_ppoll, (long)&error, 1, (long)&at_once, 0, 0) != 1) return;
    int length = 0;
    while (page->line[length]) length++;
    call(SYS_write, 2, (long)page->line, length, 0, 0);
}

// Tells the agent whether the fencer can see and end the postmaster that the agent has named.
FENCER void look_for_server(struct cfencer_page *page) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    if (!server || page->seen == server || page->seen == -server) return;
    long folder = call(SYS_openat, AT_FDCWD, (long)page->proc, O_RDONLY | O_DIRECTORY, 0, 0);
    long postmaster = folder < 0 ? 0 : living_postmaster(page, folder);
    if (folder >= 0) call(SYS_close, folder, 0, 0, 0, 0);
    int is_seen = postmaster && call(SYS_kill, postmaster, 0, 0, 0, 0) == 0;
    __atomic_store_n(&page->seen, is_seen ? server : -server, __ATOMIC_RELEASE);
}

struct timer {
    struct timespec interval, at;
};

FENCER void watch(struct cfencer_page *page) {
    uint64_t signals = (uint64_t)1 << (WAKE - 1);
    int64_t served = CFENCER_NEVER, passed = CFENCER_NEVER;
    char heard[128];
    struct timer timer;
    struct pollfd news[2];
    news[0].fd = (int)call(SYS_signalfd4, -1, (long)&signals, sizeof signals, SFD_NONBLOCK, 0);
    // This clock goes on while the machine sleeps, and rings as soon as it wakes up.
    news[1].fd = (int)call(SYS_timerfd_create, CLOCK_BOOTTIME, 0, 0, 0, 0);
    news[0].events = news[1].events = POLLIN;
    for (;;) {
        look_for_server(page);
        int64_t deadline = __atomic_load_n(&page->deadline, __ATOMIC_ACQUIRE), time = now();
        if (deadline <= time && deadline != served) {
            strike(page);
            served = deadline;
            continue;
        }
        // By this moment the agent holds PostgreSQL still. If only the agent has failed to, the deadline is soon enough. But if
        // the fencer itself wakes up late, the whole machine has stood still, and another member may lead already.
        int64_t held = __atomic_load_n(&page->held_from, __ATOMIC_ACQUIRE);
        if (held <= time && held != passed) {
            if (time - held > (int64_t)OVERSLEPT_MILLISECONDS * 1000000) strike(page);
            passed = held;
            continue;
        }
        if (deadline == served) deadline = CFENCER_NEVER;
        // Without agent and deadline there is nothing to guard. A strike that no agent has heard of is kept for the next one.
        if (deadline == CFENCER_NEVER && call(SYS_getppid, 0, 0, 0, 0, 0) != page->agent) {
            int64_t end = page->struck_at + (int64_t)MEMORY_SECONDS * 1000000000;
            if (!page->ended || end <= time) return;
            deadline = end;
        }
        if (held != passed && held < deadline) deadline = held;
        timer.interval.tv_sec = timer.interval.tv_nsec = 0;
        // Zero disarms the timer.
        timer.at.tv_sec = deadline == CFENCER_NEVER ? 0 : deadline / 1000000000;
        timer.at.tv_nsec = deadline == CFENCER_NEVER ? 0 : deadline % 1000000000;
        call(SYS_timerfd_settime, news[1].fd, TIMER_ABSTIME, (long)&timer, 0, 0);
        call(SYS_ppoll, (long)news, 2, 0, 0, 0);
        call(SYS_read, news[0].fd, (long)heard, sizeof heard, 0, 0);
    }
}

FENCER int live(void *argument) {
    struct cfencer_page *page = argument;
    call(SYS_setsid, 0, 0, 0, 0, 0);
    // The agent's end wakes the fencer; so may the end of one of the agent's threads.
    call(SYS_prctl, PR_SET_PDEATHSIG, WAKE, 0, 0, 0);
    call(SYS_dup3, page->descriptor, PAGE_FD, 0, 0, 0);
    call(SYS_close, 0, 0, 0, 0, 0);
    call(SYS_close, 1, 0, 0, 0, 0);
    // The agent may have been started in the data directory: there the fencer would look like a process of the server, and keep
    // the volume busy.
    call(SYS_chdir, (long)page->proc, 0, 0, 0, 0);
    if (call(SYS_close_range, PAGE_FD + 1, 0xffffffff, 0, 0, 0) < 0)
        for (int i = PAGE_FD + 1; i < 65536; i++) call(SYS_close, i, 0, 0, 0, 0);
    show_title(page);
    shrink(page);
    call(SYS_mlock, (long)page->code, (long)page->code_bytes, 0, 0, 0);
    call(SYS_mlock, (long)page->stack, STACK_BYTES, 0, 0, 0);
    call(SYS_mlock, (long)page, PAGE_BYTES, 0, 0, 0);
    // Runs before all that is not real-time, if it is allowed to: on a crowded machine the fencer would wait as long as the
    // agent.
    int priority = 1;
    call(SYS_sched_setscheduler, 0, SCHED_FIFO, (long)&priority, 0, 0);
    watch(page);
    call(SYS_exit_group, 0, 0, 0, 0, 0);
    return 0;
}

// ---- what runs in the agent ----

extern char __start_fencer_text[] __attribute__((visibility("hidden")));
extern char __stop_fencer_text[] __attribute__((visibility("hidden")));

_Static_assert(sizeof(struct cfencer_page) <= PAGE_BYTES, "the page is too small");

// Finds where the kernel looks for this process's command line; the environment lies behind it.
static void find_arguments(struct cfencer_page *page) {
    char text[4096];
    int file = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    ssize_t count = file < 0 ? -1 : read(file, text, sizeof text - 1);
    if (file >= 0) close(file);
    if (count <= 0) return;
    text[count] = 0;
    // The name may hold anything, so the fields are counted from its closing bracket, which ends the second.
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

static void fill(struct cfencer_page *page, const char *directory, const char *title, const char *line) {
    find_arguments(page);
    page->memory_page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t code = (uint64_t)__start_fencer_text & ~(page->memory_page_bytes - 1);
    page->code = (char *)code;
    page->code_bytes = (uint64_t)__stop_fencer_text - code;
    // glibc registers this memory since 2.35. The lookup is at run time, because a binary linked for an older glibc also runs on newer ones.
    const ptrdiff_t *rseq_offset = dlsym(RTLD_DEFAULT, "__rseq_offset");
    if (rseq_offset) page->kernels = (char *)__builtin_thread_pointer() + *rseq_offset;
    page->agent = getpid();
    page->deadline = CFENCER_NEVER;
    page->held_from = CFENCER_NEVER;
    strcpy(page->proc, "/proc");
    strcpy(page->maps, "/proc/self/maps");
    strcpy(page->cwd, "cwd");
    strcpy(page->exe, "exe");
    strcpy(page->program, "postgres");
    strcpy(page->stat, "stat");
    strcpy(page->command, "cmdline");
    // PostgreSQL writes this before the title of all but the postmaster, whatever the program's file is called.
    strcpy(page->session_title, "postgres: ");
    strcpy(page->name, "patroni-fencer");
    strncpy(page->title, title, sizeof page->title - 1);
    strncpy(page->line, line, sizeof page->line - 1);
    strcpy(page->directory, directory);
    page->magic = MAGIC;
}

int cfencer_start(const char *directory, const char *title, const char *line, struct cfencer_page **result, pid_t *pid) {
    if (strlen(directory) >= sizeof(((struct cfencer_page *)0)->directory)) return ENAMETOOLONG;
    int descriptor = memfd_create("patroni-fencer", MFD_CLOEXEC);
    if (descriptor < 0) return errno;
    int problem = 0;
    struct cfencer_page *page = MAP_FAILED;
    char *stack = MAP_FAILED;
    if (ftruncate(descriptor, PAGE_BYTES) == 0)
        page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    if (page != MAP_FAILED) stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack == MAP_FAILED) {
        problem = errno;
    } else {
        fill(page, directory, title, line);
        page->stack = stack;
        page->descriptor = descriptor;
        // The copy inherits the blocked signals: only SIGKILL ends it, and none of the agent's handlers ever runs in it.
        sigset_t all, before;
        sigfillset(&all);
        pthread_sigmask(SIG_SETMASK, &all, &before);
        *pid = clone(live, stack + STACK_BYTES, SIGCHLD, page);
        if (*pid < 0) problem = errno;
        pthread_sigmask(SIG_SETMASK, &before, NULL);
        munmap(stack, STACK_BYTES);
    }
    close(descriptor);
    if (problem && page != MAP_FAILED) munmap(page, PAGE_BYTES);
    if (!problem) *result = page;
    return problem;
}

struct cfencer_page *cfencer_find(pid_t pid, const char *directory) {
    char path[64];
    struct stat facts;
    snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)pid, PAGE_FD);
    int descriptor = open(path, O_RDWR | O_CLOEXEC);
    if (descriptor < 0) return NULL;
    struct cfencer_page *page = MAP_FAILED;
    if (fstat(descriptor, &facts) == 0 && facts.st_size == PAGE_BYTES)
        page = mmap(NULL, PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
    close(descriptor);
    if (page == MAP_FAILED) return NULL;
    if (page->magic == MAGIC && strncmp(page->directory, directory, sizeof page->directory) == 0) return page;
    munmap(page, PAGE_BYTES);
    return NULL;
}

void cfencer_forget(struct cfencer_page *page) { munmap(page, PAGE_BYTES); }

void cfencer_set_deadline(struct cfencer_page *page, int64_t deadline) {
    __atomic_store_n(&page->deadline, deadline, __ATOMIC_RELEASE);
}

int64_t cfencer_deadline(const struct cfencer_page *page) { return __atomic_load_n(&page->deadline, __ATOMIC_ACQUIRE); }

void cfencer_set_held_from(struct cfencer_page *page, int64_t moment) {
    __atomic_store_n(&page->held_from, moment, __ATOMIC_RELEASE);
}

int64_t cfencer_held_from(const struct cfencer_page *page) { return __atomic_load_n(&page->held_from, __ATOMIC_ACQUIRE); }

int cfencer_wake_signal(void) { return WAKE; }

int64_t cfencer_struck_at(const struct cfencer_page *page, int32_t *ended) {
    int64_t at = __atomic_load_n(&page->struck_at, __ATOMIC_ACQUIRE);
    *ended = page->ended;
    return at;
}

void cfencer_heard(struct cfencer_page *page) { page->ended = 0; }

void cfencer_set_server(struct cfencer_page *page, pid_t pid, uint64_t started) {
    __atomic_store_n(&page->server, (int64_t)(started << PID_BITS | (uint64_t)pid), __ATOMIC_RELEASE);
}

pid_t cfencer_server(const struct cfencer_page *page, uint64_t *started) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE);
    *started = (uint64_t)server >> PID_BITS;
    return (pid_t)(server & (((int64_t)1 << PID_BITS) - 1));
}

int cfencer_sees_server(const struct cfencer_page *page) {
    int64_t server = __atomic_load_n(&page->server, __ATOMIC_ACQUIRE), seen = __atomic_load_n(&page->seen, __ATOMIC_ACQUIRE);
    return seen == server ? 1 : seen == -server ? 0 : -1;
}
