/* allow: see the header. */
#include "pushd/allow.h"

#include <string.h>

#include "common/run/networks.h"

enum { SIX_TO_FOUR_AT = 2 };

static const char LOOPBACK[] = "127.0.0.0/8 ::1";
static const char SPECIAL[] = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 "
                              "172.16.0.0/12 192.0.0.0/24 192.168.0.0/16 198.18.0.0/15 224.0.0.0/3 "
                              "::/96 64:ff9b:1::/48 fc00::/7 fe80::/9 ff00::/8";

bool allow_address(const char *list, bool with_loopback, const union address *address)
{
    struct ip ip;
    if (address->any.sa_family == AF_INET) {
        ip = ip_of_v4(&address->in.sin_addr);
    } else if (address->any.sa_family == AF_INET6) {
        memcpy(ip.bytes, &address->in6.sin6_addr, IP_SIZE);
    } else {
        return false;
    }
    if (with_loopback && networks_have(LOOPBACK, ip)) {
        return true;
    }
    /* A gateway passes these on to the IPv4 address inside: NAT64 and 6to4. */
    if (networks_have("64:ff9b::/96", ip)) {
        ip = ip_of_v4(ip.bytes + IP_V4_AT);
    } else if (networks_have("2002::/16", ip)) {
        ip = ip_of_v4(ip.bytes + SIX_TO_FOUR_AT);
    }
    return !networks_have(SPECIAL, ip) || networks_have(list, ip);
}
