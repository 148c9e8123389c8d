/* hosts: see the header. Asks only this machine's kernel. */
#include "raftd/join/hosts.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <unistd.h>

#include "common/run/address.h"
#include "common/store/fs.h"

void hosts_name(char ret_name[CLUSTER_NAME_SIZE])
{
    char name[256] = "";
    (void) gethostname(name, sizeof(name) - 1); /* if this fails, the name stays empty */
    (void) snprintf(ret_name, CLUSTER_NAME_SIZE, "%.*s", CLUSTER_NAME_SIZE - 1, name);
}

/* Append the addresses of one family. Link-local IPv6 addresses mean nothing on other machines. */
static size_t hosts_add(const struct ifaddrs *interfaces, int family, size_t count,
                        char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE])
{
    for (const struct ifaddrs *at = interfaces; at != NULL && count < INVITATION_HOSTS_MAX;
         at = at->ifa_next) {
        const void *address = NULL;
        if (at->ifa_addr == NULL || at->ifa_addr->sa_family != family ||
            (at->ifa_flags & IFF_UP) == 0 || (at->ifa_flags & IFF_LOOPBACK) != 0) {
            continue;
        }
        if (family == AF_INET) {
            address = &((const struct sockaddr_in *) (const void *) at->ifa_addr)->sin_addr;
        } else {
            const struct in6_addr *ipv6 =
                &((const struct sockaddr_in6 *) (const void *) at->ifa_addr)->sin6_addr;
            address = IN6_IS_ADDR_LINKLOCAL(ipv6) ? NULL : ipv6;
        }
        if (address != NULL &&
            inet_ntop(family, address, hosts[count], CLUSTER_HOST_SIZE) != NULL) {
            count++;
        }
    }
    return count;
}

size_t hosts_list(char ret_hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE])
{
    struct ifaddrs *interfaces = NULL;
    size_t count = 0;
    if (getifaddrs(&interfaces) == 0) {
        count = hosts_add(interfaces, AF_INET, 0, ret_hosts);
        count = hosts_add(interfaces, AF_INET6, count, ret_hosts);
        freeifaddrs(interfaces);
    }
    if (count == 0) {
        (void) snprintf(ret_hosts[0], CLUSTER_HOST_SIZE, "127.0.0.1");
        count = 1;
    }
    return count;
}

bool hosts_is_loopback(const char *host)
{
    union address address;
    socklen_t size;
    return address_parse(host, 0, &address, &size) == 0 && address_is_loopback(&address);
}

bool hosts_source(const char *to, char ret_source[CLUSTER_HOST_SIZE])
{
    union address address;
    socklen_t size;
    if (address_parse(to, CLUSTER_PORT_DEFAULT, &address, &size) != 0) {
        return false;
    }
    LOCAL_FD(fd, socket(address.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    if (fd < 0) {
        return false;
    }
    return connect(fd, &address.any, size) == 0 && getsockname(fd, &address.any, &size) == 0 &&
           getnameinfo(&address.any, size, ret_source, CLUSTER_HOST_SIZE, NULL, 0,
                       NI_NUMERICHOST) == 0;
}

bool hosts_is_own(const char *host)
{
    char source[CLUSTER_HOST_SIZE];
    return hosts_is_loopback(host) || (hosts_source(host, source) && strcmp(source, host) == 0);
}
