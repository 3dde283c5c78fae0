/* Records the arguments of every program that is started with a mark among them. A look at the list of processes would
 * miss the short ones. */

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static void record(int count, char **arguments) {
    char line[4096];
    size_t length = 0;
    for (int i = 0; i < count; i++)
        for (const char *at = arguments[i]; length < sizeof line - 1; at++) {
            line[length++] = *at && *at != '\n' ? *at : ' ';
            if (!*at)
                break;
        }
    line[length++] = '\n';
    int file = open(RECORD_FILE, O_WRONLY | O_APPEND);
    if (file >= 0) {
        (void)!write(file, line, length);
        close(file);
    }
}

/* glibc gives a constructor the arguments of main. */
__attribute__((constructor)) static void look(int count, char **arguments) {
    for (int i = 0; i < count; i++)
        if (strstr(arguments[i], SECRET) || strstr(arguments[i], ROW_VALUE))
            return record(count, arguments);
}
