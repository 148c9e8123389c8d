/* advertise: see the header. Must never accept what a connection string or a certificate cannot
 * hold. */
#include "common/run/advertise.h"

#include <arpa/inet.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/base/str.h"
#include "common/run/address.h"

static const char FORM[] = "must be one host name or address, as HOST, HOST:PORT or [IPv6]:PORT";

static bool is_ipv6(const char *text)
{
    struct in6_addr address;
    return inet_pton(AF_INET6, text, &address) == 1;
}

static const char *host_problem(const char *host, bool has_brackets)
{
    struct in_addr address;
    size_t size = strlen(host);
    if (size != 0 && strspn(host, "0.:") == size) {
        return "clients cannot connect to an address that means all interfaces";
    }
    if (has_brackets || is_ipv6(host)) {
        return is_ipv6(host) ? NULL : FORM;
    }
    if (strspn(host, "0123456789.") == size) {
        return inet_pton(AF_INET, host, &address) == 1 ? NULL : FORM;
    }
    return strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") == size
               ? NULL
               : FORM;
}

const char *advertise_parse(const char *text, struct advertised *ret_advertised)
{
    uint64_t port = 0;
    *ret_advertised = (struct advertised){.port = 0};
    if (text[0] == '\0') {
        return NULL;
    }
    bool has_brackets = text[0] == '[';
    const char *host = text + (has_brackets ? 1 : 0);
    size_t size = strcspn(host, has_brackets ? "]" : is_ipv6(host) ? "" : ":");
    const char *rest = host + size + (host[size] == ']' ? 1 : 0);
    if ((has_brackets && host[size] != ']') ||
        str_copy(ret_advertised->host, ADVERTISE_HOST_SIZE, span_make(host, size)) != 0 ||
        (rest[0] != '\0' && (rest[0] != ':' || str_to_u64(span_of(rest + 1), &port) != 0))) {
        return FORM;
    }
    if (rest[0] != '\0' && (port == 0 || port > UINT16_MAX)) {
        return "the port must be 1 to 65535";
    }
    ret_advertised->port = (uint16_t) port;
    return host_problem(ret_advertised->host, has_brackets);
}

void advertise_format(const struct advertised *self, uint16_t own_port, char *out, size_t capacity)
{
    /* the caller has room for the longest */
    (void) snprintf(out, capacity, strchr(self->host, ':') != NULL ? "[%s]:%u" : "%s:%u",
                    self->host, self->port != 0 ? self->port : own_port);
}

bool advertise_is_forwarded(const char *text, const char *listen_address)
{
    struct advertised given = {0};
    union address told = {0};
    union address bound = {0};
    socklen_t size = 0;
    return advertise_parse(text, &given) == NULL &&
           address_parse(given.host, 0, &told, &size) == 0 && address_is_loopback(&told) &&
           address_parse(listen_address, 0, &bound, &size) == 0 && !address_is_loopback(&bound);
}
