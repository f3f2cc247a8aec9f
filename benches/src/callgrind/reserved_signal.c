/* Keeps a server from handling the signal that Valgrind reserves. Releases up to 0.3 exit when that
 * fails, and could otherwise not be the baseline. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>

int sigaction(int number, const struct sigaction *action, struct sigaction *previous) {
    __typeof__(sigaction) *real = dlsym(RTLD_NEXT, "sigaction");
    return number == SIGRTMAX ? 0 : real(number, action, previous);
}
