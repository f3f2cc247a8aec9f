// An LD_PRELOAD library that makes connections to 127.0.0.1 come from the address 127.128.0.0 plus the process id.
// The proxy can then tell which node opened a connection. /proc has the same information, but only root may read it
// there, because nodes make themselves non-dumpable.
#define _GNU_SOURCE
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int socket, const struct sockaddr *address, socklen_t length)
{
    if (address->sa_family == AF_INET && ((const struct sockaddr_in *)address)->sin_addr.s_addr == htonl(INADDR_LOOPBACK)) {
        // Linux process ids are below 2^22, so the sum stays in the loopback network.
        struct sockaddr_in source = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x7f800000u + getpid())};
        // Binding fails only if the socket already has an address, which it should then keep.
        (void)bind(socket, (const struct sockaddr *)&source, sizeof source);
    }
    return (int)syscall(SYS_connect, socket, address, length);
}
