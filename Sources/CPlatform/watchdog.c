// The ioctl requests for Linux watchdog devices.
#include "CWatchdog.h"

#include <linux/watchdog.h>
#include <string.h>
#include <sys/ioctl.h>

int cplatform_watchdog_describe(int descriptor, struct cplatform_watchdog *found) {
    struct watchdog_info info = {0};
    if (ioctl(descriptor, WDIOC_GETSUPPORT, &info) < 0) return -1;
    found->takes_timeout = info.options & WDIOF_SETTIMEOUT;
    found->can_be_stopped = info.options & WDIOF_MAGICCLOSE;
    memcpy(found->name, info.identity, sizeof info.identity);
    found->name[sizeof info.identity] = 0;
    return 0;
}

int cplatform_watchdog_set_timeout(int descriptor, int seconds) {
    return ioctl(descriptor, WDIOC_SETTIMEOUT, &seconds);
}

int cplatform_watchdog_timeout(int descriptor, int *seconds) {
    return ioctl(descriptor, WDIOC_GETTIMEOUT, seconds);
}
