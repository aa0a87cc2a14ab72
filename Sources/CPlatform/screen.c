// Switches a terminal to the alternate screen, and restores it however the process exits. See CPlatform.h.
#define _GNU_SOURCE
#include "CPlatform.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

// These sequences enable the alternate screen, hide the cursor and disable line wrapping, and undo all three.
static const char enter_sequence[] = "\033[?1049h\033[?25l\033[?7l";
static const char leave_sequence[] = "\033[0m\033[?7h\033[?25h\033[?1049l";

static const int fatal_signals[] = {SIGINT, SIGTERM, SIGHUP,  SIGQUIT, SIGABRT, SIGSEGV,
                             SIGBUS, SIGILL,  SIGTRAP, SIGFPE,  SIGALRM, SIGUSR1, SIGUSR2};

static struct termios saved_settings;
static volatile sig_atomic_t is_active;

static void write_terminal(const char *text, size_t length) {
    // The write fails if the terminal was closed, which needs no handling.
    ssize_t written = write(STDOUT_FILENO, text, length);
    (void)written;
}

static void enter_alternate_screen(void) {
    struct termios raw = saved_settings;
    // Signals stay enabled: Ctrl-C and Ctrl-Z work even when the program reads no keys.
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO | IEXTEN);
    raw.c_iflag &= ~(tcflag_t)(IXON | ICRNL);
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &raw);
    write_terminal(enter_sequence, sizeof enter_sequence - 1);
    is_active = 1;
}

void cplatform_screen_restore(void) {
    if (!is_active) return;
    is_active = 0;
    write_terminal(leave_sequence, sizeof leave_sequence - 1);
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &saved_settings);
}

static void set_handler(int signal, void (*handler)(int)) {
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = handler;
    // SA_NODEFER delivers the signal immediately when the handler raises it again.
    action.sa_flags = SA_NODEFER | SA_RESTART;
    sigaction(signal, &action, NULL);
}

static void on_fatal_signal(int signal) {
    cplatform_screen_restore();
    set_handler(signal, SIG_DFL);
    raise(signal);
}

static void on_stop(int signal) {
    int saved = errno;
    cplatform_screen_restore();
    set_handler(signal, SIG_DFL);
    raise(signal);
    // Execution continues here when the shell resumes the process.
    set_handler(signal, on_stop);
    enter_alternate_screen();
    errno = saved;
}

int cplatform_screen_enter(void) {
    if (is_active) return 0;
    if (tcgetattr(STDIN_FILENO, &saved_settings) != 0) return errno;
    static int registered;
    if (!registered) atexit(cplatform_screen_restore);
    registered = 1;
    for (size_t i = 0; i < sizeof fatal_signals / sizeof *fatal_signals; i++) set_handler(fatal_signals[i], on_fatal_signal);
    set_handler(SIGTSTP, on_stop);
    enter_alternate_screen();
    return 0;
}

int cplatform_screen_size(int *columns, int *rows) {
    struct winsize size;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) return errno;
    *columns = size.ws_col;
    *rows = size.ws_row;
    return 0;
}
