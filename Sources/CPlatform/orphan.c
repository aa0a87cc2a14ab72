// Starts a program that is not a child of the caller. See CPlatform.h.
#define _GNU_SOURCE
#include "CPlatform.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { stack_size = 256 * 1024 };

struct request {
    const char *path;
    char *const *argv;
    char *const *envp;
    int reply_descriptor;
};

struct reply {
    int code;
    pid_t pid;
};

// Replies through a pipe, because emulators such as qemu-user do not share memory with the intermediate process.
static int intermediate_main(void *argument) {
    const struct request *request = argument;
    struct reply reply = {0, 0};
    reply.code = cplatform_spawn_detached(request->path, request->argv, request->envp, -1, -1, -1, &reply.pid);
    _exit(write(request->reply_descriptor, &reply, sizeof reply) == (ssize_t)sizeof reply ? 0 : 1);
}

// The intermediate process shares the caller's memory, so unlike fork(2) it cannot fail under strict overcommit accounting.
// It can call the C library in place of the calling thread, which is suspended until the process exits. Signals are blocked so
// that none of the caller's handlers runs in it.
static int run_intermediate(struct request *request) {
    char *stack = malloc(stack_size);
    if (!stack) return ENOMEM;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t intermediate = clone(intermediate_main, stack + stack_size, CLONE_VM | CLONE_VFORK | SIGCHLD, request);
    int code = intermediate < 0 ? errno : 0;
    while (code == 0 && waitpid(intermediate, NULL, 0) < 0 && errno == EINTR) continue;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    free(stack);
    return code;
}

int cplatform_spawn_orphan(const char *path, char *const argv[], char *const envp[], pid_t *pid) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return errno;
    struct request request = {path, argv, envp, ends[1]};
    struct reply reply = {0, 0};
    int code = run_intermediate(&request);
    if (code == 0) code = read(ends[0], &reply, sizeof reply) == (ssize_t)sizeof reply ? reply.code : ECHILD;
    close(ends[0]);
    close(ends[1]);
    *pid = reply.pid;
    return code;
}
