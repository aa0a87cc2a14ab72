// Threads, process creation, signals and descriptors. See CPlatform.h.
#define _GNU_SOURCE
#include "CPlatform.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

struct thread_start {
    void (*body)(void *);
    void *context;
    char name[16];
};

static void *thread_main(void *argument) {
    struct thread_start start = *(struct thread_start *)argument;
    free(argument);
    pthread_setname_np(pthread_self(), start.name);
    start.body(start.context);
    return NULL;
}

int cplatform_thread_start(const char *name, size_t stack_bytes, void (*body)(void *), void *context) {
    struct thread_start *start = calloc(1, sizeof *start);
    if (!start) return ENOMEM;
    start->body = body;
    start->context = context;
    strncpy(start->name, name, sizeof start->name - 1);

    pthread_attr_t attributes;
    pthread_t thread;
    sigset_t all, before;
    int code = pthread_attr_init(&attributes);
    if (code != 0) {
        free(start);
        return code;
    }
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    if (stack_bytes < (size_t)PTHREAD_STACK_MIN) stack_bytes = PTHREAD_STACK_MIN;
    pthread_attr_setstacksize(&attributes, stack_bytes);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    code = pthread_create(&thread, &attributes, thread_main, start);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    if (code != 0) free(start);
    return code;
}

pid_t cplatform_gettid(void) { return (pid_t)syscall(SYS_gettid); }

int cplatform_pidfd_open(pid_t pid) { return (int)syscall(SYS_pidfd_open, pid, 0); }

int cplatform_pidfd_send_signal(int pidfd, int number) {
    return (int)syscall(SYS_pidfd_send_signal, pidfd, number, NULL, 0);
}

// Closes every descriptor above standard error in the child. glibc has a function for this only since 2.34.
static int close_other_descriptors(posix_spawn_file_actions_t *actions) {
    // The kernel assigns the lowest free number, so the margin covers what other threads open before the spawn.
    enum { MARGIN = 256, WITHOUT_PROC = 65536 };
    long highest = WITHOUT_PROC, limit = sysconf(_SC_OPEN_MAX);
    DIR *directory = opendir("/proc/self/fd");
    if (directory) {
        highest = 2;
        for (struct dirent *entry; (entry = readdir(directory));)
            if (atol(entry->d_name) > highest) highest = atol(entry->d_name);
        closedir(directory);
    }
    for (int descriptor = 3; descriptor <= highest + MARGIN && descriptor < limit; descriptor++) {
        int code = posix_spawn_file_actions_addclose(actions, descriptor);
        if (code) return code;
    }
    return 0;
}

// Fills in the file actions and attributes for `cplatform_spawn_detached`. Returns 0 or the first errno.
static int prepare_spawn(posix_spawn_file_actions_t *actions, posix_spawnattr_t *attributes, int input, int output,
                         int error) {
    int code;
    sigset_t signals;
    struct sched_param normal_priority = {.sched_priority = 0};
    code = input >= 0 ? posix_spawn_file_actions_adddup2(actions, input, 0)
                      : posix_spawn_file_actions_addopen(actions, 0, "/dev/null", O_RDONLY, 0);
    if (code) return code;
    if (output >= 0 && (code = posix_spawn_file_actions_adddup2(actions, output, 1))) return code;
    if (error >= 0 && (code = posix_spawn_file_actions_adddup2(actions, error, 2))) return code;
    if ((code = close_other_descriptors(actions))) return code;
    sigfillset(&signals);
    if ((code = posix_spawnattr_setsigdefault(attributes, &signals))) return code;
    sigemptyset(&signals);
    if ((code = posix_spawnattr_setsigmask(attributes, &signals))) return code;
    if ((code = posix_spawnattr_setschedpolicy(attributes, SCHED_OTHER))) return code;
    if ((code = posix_spawnattr_setschedparam(attributes, &normal_priority))) return code;
    short flags = POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK;
    // Reset the scheduling policy if this process has a special one, because a real-time postmaster would starve the
    // host.
    if (sched_getscheduler(0) != SCHED_OTHER) flags |= POSIX_SPAWN_SETSCHEDULER;
    return posix_spawnattr_setflags(attributes, flags);
}

int cplatform_spawn_detached(const char *path, char *const argv[], char *const envp[], int input, int output,
                             int error, pid_t *pid) {
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    int code = posix_spawn_file_actions_init(&actions);
    if (code != 0) return code;
    code = posix_spawnattr_init(&attributes);
    if (code == 0) {
        code = prepare_spawn(&actions, &attributes, input, output, error);
        if (code == 0) code = posix_spawn(pid, path, &actions, &attributes, argv, envp);
        posix_spawnattr_destroy(&attributes);
    }
    posix_spawn_file_actions_destroy(&actions);
    return code;
}

static volatile sig_atomic_t signal_descriptor = -1;

static void write_signal(int number) {
    int before = errno;
    unsigned char byte = (unsigned char)number;
    if (signal_descriptor >= 0) {
        // If the pipe is full, the process has stopped reading signals, so a failed write is ignored.
        ssize_t ignored = write(signal_descriptor, &byte, 1);
        (void)ignored;
    }
    errno = before;
}

int cplatform_signal_to_descriptor(int number, int descriptor) {
    signal_descriptor = descriptor;
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = write_signal;
    action.sa_flags = SA_RESTART;
    sigfillset(&action.sa_mask);
    return sigaction(number, &action, NULL) == 0 ? 0 : errno;
}

static int set_action(int number, void (*handler)(int)) {
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = handler;
    return sigaction(number, &action, NULL) == 0 ? 0 : errno;
}

int cplatform_signal_default(int number) { return set_action(number, SIG_DFL); }

int cplatform_signal_ignore(int number) { return set_action(number, SIG_IGN); }

int cplatform_become_subreaper(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0 ? 0 : errno; }

extern char **environ;

char *const *cplatform_environment(void) { return environ; }

int cplatform_watch_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

int cplatform_watch_add(int watch, int descriptor, uint64_t number) {
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = number};
    return epoll_ctl(watch, EPOLL_CTL_ADD, descriptor, &event);
}

void cplatform_watch_remove(int watch, int descriptor) { epoll_ctl(watch, EPOLL_CTL_DEL, descriptor, NULL); }

uint64_t cplatform_watch_next(int watch) {
    struct epoll_event event;
    return epoll_wait(watch, &event, 1, -1) == 1 ? event.data.u64 : 0;
}

int cplatform_eventfd(void) { return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); }

int cplatform_timer_create(void) { return timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC); }

void cplatform_timer_set(int timer, int64_t nanoseconds) {
    struct itimerspec value = {.it_value = {.tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000}};
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &value, NULL);
}

int cplatform_pipe(int ends[2]) { return pipe2(ends, O_CLOEXEC); }

ssize_t cplatform_copy_range(int from, int to, size_t count) { return copy_file_range(from, NULL, to, NULL, count, 0); }
