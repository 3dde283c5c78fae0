/* Preloaded into sbd. It turns what sbd asks of the kernel into bytes for the node's stand-in of a watchdog, a named
 * pipe that switch/watchdog.rs reads. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/watchdog.h>
#include <stdarg.h>
#include <sys/reboot.h>
#include <sys/syscall.h>
#include <unistd.h>

#define TIMEOUT 0x80

static int tell(int watchdog, unsigned char byte) {
    return write(watchdog, &byte, 1) == 1 ? 0 : -1;
}

int ioctl(int descriptor, unsigned long request, ...) {
    va_list rest;
    va_start(rest, request);
    int *argument = va_arg(rest, int *);
    va_end(rest);
    switch ((unsigned) request) {
    case (unsigned) WDIOC_SETTIMEOUT:
        return *argument < TIMEOUT ? tell(descriptor, TIMEOUT + *argument) : -1;
    case (unsigned) WDIOC_SETOPTIONS:
        return 0;
    default:
        return syscall(SYS_ioctl, descriptor, request, argument);
    }
}

/* The real one would flush the whole machine, and so the other nodes. */
void sync(void) {
}

int reboot(int how) {
    tell(open("/dev/watchdog", O_WRONLY), how == RB_POWER_OFF ? 'O' : 'R');
    for (;;)
        pause();
}
