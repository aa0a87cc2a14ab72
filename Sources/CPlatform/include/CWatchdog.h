// The ioctl requests for Linux watchdog devices (Documentation/watchdog/watchdog-api.rst).
#ifndef CWATCHDOG_H
#define CWATCHDOG_H

#include <stdbool.h>

struct cplatform_watchdog {
    // Whether the device accepts a new timeout, and whether closing it after writing "V" stops the countdown.
    bool takes_timeout, can_be_stopped;
    char name[33];
};

// Each function returns 0, or -1 with errno set.
int cplatform_watchdog_describe(int descriptor, struct cplatform_watchdog *found);
// Sets the timeout and restarts the countdown. A driver can round the value, so read it back afterwards.
int cplatform_watchdog_set_timeout(int descriptor, int seconds);
int cplatform_watchdog_timeout(int descriptor, int *seconds);

#endif
