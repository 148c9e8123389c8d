/* address: see the header. Asks no name server: names other than localhost are refused, because
 * they could lead to any host. */
#include "common/run/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/store/fs.h"

enum { LOOPBACK_NET = 127 };

static bool system_lacks_ipv6(void)
{
    LOCAL_FD(fd, socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
    return fd < 0 && errno == EAFNOSUPPORT;
}

int address_parse(const char *text, uint16_t port, union address *ret_address, socklen_t *ret_size)
{
    memset(ret_address, 0, sizeof(*ret_address));
    if (strcasecmp(text, "localhost") == 0) {
        text = "127.0.0.1";
    } else if (strcmp(text, "::") == 0 && system_lacks_ipv6()) {
        text = "0.0.0.0"; /* "::" stands for all addresses of both families */
    }
    if (inet_pton(AF_INET, text, &ret_address->in.sin_addr) == 1) {
        ret_address->in.sin_family = AF_INET;
        ret_address->in.sin_port = htons(port);
        *ret_size = sizeof(ret_address->in);
        return 0;
    }
    if (inet_pton(AF_INET6, text, &ret_address->in6.sin6_addr) == 1) {
        ret_address->in6.sin6_family = AF_INET6;
        ret_address->in6.sin6_port = htons(port);
        *ret_size = sizeof(ret_address->in6);
        return 0;
    }
    return ERR_BAD_CONFIG;
}

int address_socket(const union address *address, int flags)
{
    int off = 0;
    int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);
    if (fd >= 0 && address->any.sa_family == AF_INET6) {
        /* if this fails, the default stays */
        (void) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
    }
    return fd;
}

uint16_t address_port(const union address *address)
{
    return ntohs(address->any.sa_family == AF_INET ? address->in.sin_port : address->in6.sin6_port);
}

bool address_is_loopback(const union address *address)
{
    if (address->any.sa_family == AF_INET) {
        return ntohl(address->in.sin_addr.s_addr) >> 24 == LOOPBACK_NET;
    }
    const struct in6_addr *in6 = &address->in6.sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(in6) ||
           (IN6_IS_ADDR_V4MAPPED(in6) && in6->s6_addr[12] == LOOPBACK_NET);
}

void address_make_local(union address *address)
{
    if (address->any.sa_family == AF_INET && address->in.sin_addr.s_addr == htonl(INADDR_ANY)) {
        address->in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    } else if (address->any.sa_family == AF_INET6 &&
               IN6_IS_ADDR_UNSPECIFIED(&address->in6.sin6_addr)) {
        address->in6.sin6_addr = in6addr_loopback;
    }
}

socklen_t address_make_twin(union address *address)
{
    uint16_t port = address_port(address);
    uint32_t ipv4 = ntohl(address->in.sin_addr.s_addr);
    socklen_t size = 0;
    /* parsing these addresses cannot fail */
    if (address->any.sa_family == AF_INET && (ipv4 == INADDR_LOOPBACK || ipv4 == INADDR_ANY)) {
        (void) address_parse("::1", port, address, &size);
    } else if (address->any.sa_family == AF_INET6 &&
               IN6_IS_ADDR_LOOPBACK(&address->in6.sin6_addr)) {
        (void) address_parse("127.0.0.1", port, address, &size);
    }
    return size;
}

void address_format(const union address *address, char *out, size_t capacity)
{
    char host[INET6_ADDRSTRLEN] = "?";
    bool is_v4 = address->any.sa_family == AF_INET;
    const void *raw =
        is_v4 ? (const void *) &address->in.sin_addr : (const void *) &address->in6.sin6_addr;
    if (!is_v4 && IN6_IS_ADDR_V4MAPPED(&address->in6.sin6_addr)) {
        is_v4 = true; /* a client with IPv4, of a socket that listens on "::" */
        raw = &address->in6.sin6_addr.s6_addr[12];
    }
    /* if this fails, `host` is still "?" */
    (void) inet_ntop(is_v4 ? AF_INET : AF_INET6, raw, host, sizeof(host));
    (void) snprintf(out, capacity, is_v4 ? "%s:%u" : "[%s]:%u", host, address_port(address));
}
