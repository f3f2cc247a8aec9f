// An LD_PRELOAD library that acts like a hard NFS mount without its server. Opening a path blocks for as long as it
// matches the shell pattern in the file HANG_CONTROL.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void hang(const char *path)
{
    while (strstr(path, "/backup")) {
        char pattern[256] = {0};
        int file = syscall(SYS_openat, AT_FDCWD, getenv("HANG_CONTROL"), O_RDONLY | O_CLOEXEC);
        if (file < 0)
            return;
        ssize_t length = read(file, pattern, sizeof pattern - 1);
        close(file);
        size_t end = strlen(path);
        char *trimmed = strndup(path, path[end - 1] == '/' ? end - 1 : end);
        int differs = length <= 0 || fnmatch(pattern, trimmed, 0);
        free(trimmed);
        if (differs)
            return;
        usleep(50000);
    }
}

DIR *opendir(const char *path)
{
    hang(path);
    return ((DIR * (*)(const char *)) dlsym(RTLD_NEXT, "opendir"))(path);
}

int open64(const char *path, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    int mode = va_arg(arguments, int);
    va_end(arguments);
    hang(path);
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}
