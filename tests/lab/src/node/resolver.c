/* Makes every lookup of a host name slow while a file exists. Addresses need no name server, and stay quick. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

typedef int lookup(const char *, const char *, const struct addrinfo *, struct addrinfo **);

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    int is_name = host && host[0] > '9' && !strchr(host, ':') && strcmp(host, "localhost") != 0;
    if (is_name && access(SWITCH_FILE, F_OK) == 0)
        usleep(1500 * 1000);
    return ((lookup *)dlsym(RTLD_NEXT, "getaddrinfo"))(host, service, hints, found);
}
