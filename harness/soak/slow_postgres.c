// Makes a small database as slow as a large one. It is preloaded into PostgreSQL, and reads the delays from the file in
// $SOAK_DELAYS: the seconds for a shutdown checkpoint, for the first checkpoint after a promotion, for a crash recovery and
// for sending WAL, and then the address of the client to which WAL is sent slowly, or "*" for all clients.
// While the file $SOAK_DELAYS.replay exists, the replay of each WAL page takes a second.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// A WAL sender that is catching up sends 128 kB at a time, and is not delayed.
enum { CATCH_UP_BYTES = 65536 };

struct delays {
    int checkpoint, first_checkpoint, recovery, send;
    char client[64];
};

static struct delays read_delays(void) {
    struct delays delays = {0};
    const char *path = getenv("SOAK_DELAYS");
    FILE *file = path ? fopen(path, "re") : NULL;
    if (!file) return delays;
    if (fscanf(file, "%d %d %d %d %62s", &delays.checkpoint, &delays.first_checkpoint, &delays.recovery, &delays.send,
               delays.client) != 5)
        delays = (struct delays){0};
    fclose(file);
    return delays;
}

static void delay(int seconds) {
    struct timespec remaining = {.tv_sec = seconds};
    while (nanosleep(&remaining, &remaining) != 0 && errno == EINTR) {}
}

// PostgreSQL writes its process title over the program's arguments.
static int has_title(const char *text) { return strstr(program_invocation_name, text) != NULL; }

static int links_to(const char *link, const char *name) {
    char path[4096] = "";
    return readlink(link, path, sizeof path - 1) > 0 && strcmp(basename(path), name) == 0;
}

// A server syncs PG_VERSION only after a crash, or in a new copy, which has a backup label.
static int is_crash_recovery(int descriptor) {
    char link[64];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return links_to(link, "PG_VERSION") && links_to("/proc/self/exe", "postgres") && access("backup_label", F_OK) != 0;
}

static const char *flag_file(const char *suffix) {
    static char path[4096];
    snprintf(path, sizeof path, "%s.%s", getenv("SOAK_DELAYS"), suffix);
    return path;
}

// The startup process removes standby.signal during a promotion. The flag passes that on to the checkpointer.
int unlink(const char *path) {
    if (strcmp(path, "standby.signal") == 0 && has_title(": startup")) close(creat(flag_file("promoted"), 0600));
    return unlinkat(AT_FDCWD, path, 0);
}

// The startup process also reads data pages, whose file names are shorter than the 24 characters of a WAL segment.
ssize_t pread(int descriptor, void *data, size_t size, off_t offset) {
    if (has_title(": startup") && access(flag_file("replay"), F_OK) == 0) {
        char link[64], path[4096] = "";
        snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
        if (readlink(link, path, sizeof path - 1) > 0 && strlen(basename(path)) == 24) delay(1);
    }
    return syscall(SYS_pread64, descriptor, data, size, offset);
}

int fsync(int descriptor) {
    static int has_delayed;
    if (has_title(": checkpointer") && unlink(flag_file("promoted")) == 0) delay(read_delays().first_checkpoint);
    if (!has_delayed && has_title("performing shutdown checkpoint")) {
        has_delayed = 1;
        delay(read_delays().checkpoint);
    } else if (!has_delayed && is_crash_recovery(descriptor)) {
        has_delayed = 1;
        delay(read_delays().recovery);
    }
    return (int)syscall(SYS_fsync, descriptor);
}

// The WAL stays on the sending server during the delay, so a crash loses it and a clean shutdown delivers it.
ssize_t send(int descriptor, const void *data, size_t size, int flags) {
    if (size < CATCH_UP_BYTES && has_title("walsender replicator") && has_title(" streaming")) {
        struct delays delays = read_delays();
        if (delays.client[0] == '*' || has_title(strcat(delays.client, "("))) delay(delays.send);
    }
    return sendto(descriptor, data, size, flags, NULL, 0);
}
