/* addresses: parses server addresses, and converts them to socket addresses. Owns the host
 * names. */
#include "client/base/addresses.h"

#include <arpa/inet.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/un.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

static const char unix_prefix[] = "unix:";

/* True for a bare IPv6 address, which may have a zone: "fe80::1%eth0". */
static bool is_ipv6(struct span text)
{
    char address[INET6_ADDRSTRLEN];
    uint8_t bytes[16];
    text.size = span_find(text, '%');
    return str_copy(address, sizeof(address), text) == 0 &&
           inet_pton(AF_INET6, address, bytes) == 1;
}

/* Split "host:port", "[v6]:port", "host", or a bare IPv6 address. */
static int address_split(struct span text, struct span *ret_host, struct span *ret_port)
{
    if (text.size != 0 && text.data[0] == '[') {
        size_t close = span_find(text, ']');
        if (close == text.size) {
            return ERR_USAGE;
        }
        struct span rest = span_make(text.data + close + 1, text.size - close - 1);
        if (rest.size != 0 && rest.data[0] != ':') {
            return ERR_USAGE;
        }
        *ret_host = span_make(text.data + 1, close - 1);
        *ret_port = rest.size != 0 ? span_after(rest, 1) : span_of("7470");
        return 0;
    }
    size_t colon = span_find(text, ':');
    struct span rest = span_after(text, colon);
    uint64_t port = 0;
    if (str_to_u64(text, &port) == 0) {
        return ERR_USAGE; /* the host is missing */
    }
    if (rest.size == 0 || is_ipv6(text)) {
        *ret_host = text;
        *ret_port = span_of("7470");
    } else {
        *ret_host = span_make(text.data, colon);
        *ret_port = span_after(rest, 1);
    }
    return 0;
}

static int address_parse(struct span text, struct address *ret_address)
{
    struct span host;
    struct span port;
    uint64_t number = 0;
    char name[256];

    if (address_split(str_trim(text), &host, &port) < 0 || host.size == 0 ||
        str_copy(name, sizeof(name), host) < 0 || str_to_u64(port, &number) < 0 || number == 0 ||
        number > UINT16_MAX) {
        return ERR_USAGE;
    }
    *ret_address = (struct address){.host = mem_strdup(name), .port = (uint16_t) number};
    return 0;
}

int addresses_parse(struct addresses *self, const char *text)
{
    struct span rest = span_of(text);
    *self = (struct addresses){0};
    if (strncmp(text, unix_prefix, strlen(unix_prefix)) == 0) {
        size_t size = strlen(text) - strlen(unix_prefix);
        if (size == 0 || size >= PATH_MAX) {
            return ERR_USAGE;
        }
        self->items[self->count++].host = mem_strdup(text + strlen(unix_prefix));
        return 0;
    }
    struct span option = span_after(rest, span_find(rest, '?'));
    self->is_listed = span_is(option, "?order=listed");
    if (option.size != 0 && !self->is_listed) {
        return ERR_USAGE;
    }
    rest.size -= option.size;
    for (;;) {
        size_t comma = span_find(rest, ',');
        if (self->count == ADDRESSES_MAX ||
            address_parse(span_make(rest.data, comma), &self->items[self->count]) < 0) {
            addresses_release(self);
            return ERR_USAGE;
        }
        self->count++;
        if (comma == rest.size) {
            return 0;
        }
        rest = span_make(rest.data + comma + 1, rest.size - comma - 1);
    }
}

void addresses_shuffle(struct addresses *self)
{
    for (size_t left = self->count; left > 1 && !self->is_listed; left--) {
        struct address *chosen = &self->items[entropy_u64() % left];
        struct address last = self->items[left - 1];
        self->items[left - 1] = *chosen;
        *chosen = last;
    }
}

static void address_release(struct address *self)
{
    mem_free(self->host);
    mem_free(self->answer);
    *self = (struct address){0};
}

void addresses_release(struct addresses *self)
{
    for (size_t i = 0; i < self->count; i++) {
        address_release(&self->items[i]);
    }
    *self = (struct addresses){0};
}

/* Returns the place of this address; or else one for a new address, whose host is NULL; or NULL if
 * there is no room. */
static struct address *addresses_place(struct addresses *self, const struct address *address,
                                       size_t in_use)
{
    struct address *old = NULL;
    for (size_t i = 0; i < self->count; i++) {
        struct address *item = &self->items[i];
        if (item->port == address->port && strcmp(item->host, address->host) == 0) {
            return item;
        }
        if (i >= self->given && i != in_use && item->list != self->lists && !item->is_asked) {
            old = item;
        }
    }
    if (old != NULL) {
        address_release(old);
        return old;
    }
    return self->count < ADDRESSES_MAX ? &self->items[self->count++] : NULL;
}

void addresses_learn(struct addresses *self, char *const *texts, size_t count, size_t in_use)
{
    if (self->lists++ == 0) {
        self->given = self->count;
    }
    for (size_t i = 0; i < count; i++) {
        struct address address;
        if (address_parse(span_of(texts[i]), &address) < 0) {
            continue;
        }
        struct address *place = addresses_place(self, &address, in_use);
        if (place != NULL && place->host == NULL) {
            *place = address;
        } else {
            mem_free(address.host);
        }
        if (place != NULL) {
            place->list = self->lists;
        }
    }
}

static int address_find(const struct address *self, int flags, struct address_targets *ret_targets)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    struct addrinfo *found = NULL;

    if (getaddrinfo(self->host, STR_FORMAT(8, "%u", self->port), &hints, &found) != 0) {
        return ERR_CLOSED;
    }
    struct address_targets targets = {0};
    for (const struct addrinfo *one = found; one != NULL; one = one->ai_next) {
        if (targets.count < ADDRESS_TARGETS_MAX && one->ai_addrlen <= sizeof(targets.items[0])) {
            memcpy(&targets.items[targets.count], one->ai_addr, one->ai_addrlen);
            targets.sizes[targets.count] = one->ai_addrlen;
            targets.count++;
        }
    }
    freeaddrinfo(found);
    *ret_targets = targets;
    return 0;
}

int address_read(const struct address *self, struct address_targets *ret_targets)
{
    if (self->port == 0) {
        struct sockaddr_un path = {.sun_family = AF_UNIX};
        /* a longer path is cut, and then serves only for messages */
        (void) str_format(path.sun_path, sizeof(path.sun_path), "%s", self->host);
        *ret_targets = (struct address_targets){.sizes = {sizeof(path)}, .count = 1};
        memcpy(&ret_targets->items[0], &path, sizeof(path));
        return 0;
    }
    return address_find(self, AI_NUMERICHOST, ret_targets);
}

int address_resolve(const struct address *self, struct address_targets *ret_targets)
{
    return address_find(self, AI_ADDRCONFIG, ret_targets);
}

bool address_is_here(const struct sockaddr_storage *target)
{
    if (target->ss_family == AF_INET6) {
        struct sockaddr_in6 v6;
        memcpy(&v6, target, sizeof(v6));
        return IN6_IS_ADDR_LOOPBACK(&v6.sin6_addr);
    }
    struct sockaddr_in v4;
    memcpy(&v4, target, sizeof(v4));
    return target->ss_family == AF_UNIX ||
           (target->ss_family == AF_INET && ntohl(v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET);
}

void address_print(const struct sockaddr_storage *target, char *out, size_t capacity)
{
    char host[INET6_ADDRSTRLEN] = "?";
    if (target->ss_family == AF_UNIX) {
        struct sockaddr_un path;
        memcpy(&path, target, sizeof(path));
        /* truncated if too long */
        (void) snprintf(out, capacity, "%s%s", unix_prefix, path.sun_path);
    } else if (target->ss_family == AF_INET6) {
        struct sockaddr_in6 v6;
        memcpy(&v6, target, sizeof(v6));
        /* if it fails, `host` remains "?" */
        (void) inet_ntop(AF_INET6, &v6.sin6_addr, host, sizeof(host));
        (void) snprintf(out, capacity, "[%s]:%u", host, ntohs(v6.sin6_port));
    } else {
        struct sockaddr_in v4;
        memcpy(&v4, target, sizeof(v4));
        /* if it fails, `host` remains "?" */
        (void) inet_ntop(AF_INET, &v4.sin_addr, host, sizeof(host));
        (void) snprintf(out, capacity, "%s:%u", host, ntohs(v4.sin_port));
    }
}
