/* Makes a node's disks slow while a file exists. PostgreSQL reads and writes its pages and its WAL by these calls. */

#define _GNU_SOURCE
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void take(long microseconds) {
    int before = errno;
    struct timespec left = {microseconds / 1000000, microseconds % 1000000 * 1000};
    if (access(SWITCH_FILE, F_OK) == 0)
        while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
    errno = before;
}

/* 8 MB a second. Each byte in the file adds that delay once more. */
ssize_t pread(int file, void *to, size_t bytes, off_t at) {
    struct stat found;
    int before = errno;
    if (stat(SWITCH_FILE, &found) == 0) take(bytes / 8 * (1 + found.st_size));
    errno = before;
    return syscall(SYS_pread64, file, to, bytes, at);
}

/* 32 MB a second. */
ssize_t pwrite(int file, const void *from, size_t bytes, off_t at) {
    take(bytes / 32);
    return syscall(SYS_pwrite64, file, from, bytes, at);
}

int fdatasync(int file) {
    take(20000);
    return syscall(SYS_fdatasync, file);
}

/* Less, since a recovery calls this for each of a thousand files that have nothing to flush. */
int fsync(int file) {
    take(4000);
    return syscall(SYS_fsync, file);
}
