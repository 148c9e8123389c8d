/* limits: counts connections. Owns one small entry for each address with open connections. */
#include "frontd/conn/limits.h"

#include <netinet/in.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/descriptors.h"
#include "common/run/networks.h"

enum { SURPLUS_MAX = 256 };

static const uint8_t mapped_prefix[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

struct entry {
    struct limits_address address; /* the key */
    uint64_t count;
    uint64_t viewers; /* among them */
};

struct limits {
    uint64_t total_max;
    uint64_t address_max;
    uint64_t loopback_max;
    uint64_t count;
    uint64_t viewers;
    uint64_t surplus;        /* not in `count` */
    const char *proxies;     /* NULL: none */
    struct hash *by_address; /* table of struct entry; owns them */
};

struct limits_address limits_address_of(const struct sockaddr *address)
{
    struct limits_address self = {0};
    if (address->sa_family == AF_INET) {
        struct sockaddr_in in;
        memcpy(&in, address, sizeof(in));
        memcpy(self.bytes, mapped_prefix, sizeof(mapped_prefix));
        memcpy(self.bytes + sizeof(mapped_prefix), &in.sin_addr, 4);
    } else if (address->sa_family == AF_INET6) {
        struct sockaddr_in6 in6;
        memcpy(&in6, address, sizeof(in6));
        memcpy(self.bytes, &in6.sin6_addr, 16);
    }
    return self;
}

bool limits_address_is_loopback(const struct limits_address *address)
{
    static const uint8_t loopback6[16] = {[15] = 1};
    bool is_loopback4 = memcmp(address->bytes, mapped_prefix, sizeof(mapped_prefix)) == 0 &&
                        address->bytes[12] == 127;
    return is_loopback4 || memcmp(address->bytes, loopback6, sizeof(loopback6)) == 0;
}

static bool is_unix_socket(const struct limits_address *address)
{
    static const struct limits_address none;
    return memcmp(address->bytes, none.bytes, sizeof(none.bytes)) == 0;
}

static struct span address_key(const struct limits_address *address)
{
    return span_make(address->bytes, sizeof(address->bytes));
}

struct limits *limits_new(uint64_t total_max, uint64_t address_max, uint64_t loopback_max)
{
    struct limits *self = MEM_NEW(struct limits);
    self->by_address = hash_new();
    limits_change(self, total_max, address_max, loopback_max);
    return self;
}

void limits_destroy(struct limits **self)
{
    if (*self != NULL) {
        hash_destroy_all(&(*self)->by_address);
        MEM_FREE(*self);
    }
}

void limits_change(struct limits *self, uint64_t total_max, uint64_t address_max,
                   uint64_t loopback_max)
{
    self->total_max = total_max;
    self->address_max = address_max;
    self->loopback_max = loopback_max;
}

void limits_trust(struct limits *self, const char *proxies)
{
    self->proxies = proxies;
}

bool limits_is_proxy(const struct limits *self, const struct limits_address *address)
{
    struct ip ip;
    memcpy(ip.bytes, address->bytes, sizeof(ip.bytes));
    return self->proxies != NULL && !is_unix_socket(address) && networks_have(self->proxies, ip);
}

/* --- connections --- */

static bool address_is_full(const struct limits *self, const struct limits_address *address,
                            bool of_viewers)
{
    uint64_t max = limits_address_is_loopback(address) ? self->loopback_max : self->address_max;
    const struct entry *entry = hash_get(self->by_address, address_key(address));
    return entry != NULL && (of_viewers ? entry->viewers : entry->count - entry->viewers) >= max &&
           !limits_is_proxy(self, address);
}

static void address_add(struct limits *self, const struct limits_address *address, int count,
                        int viewers)
{
    struct entry *entry = hash_get(self->by_address, address_key(address));
    if (entry == NULL) {
        INVARIANT(count > 0);
        entry = MEM_NEW(struct entry);
        entry->address = *address;
        /* the key was not in the table */
        (void) hash_put(self->by_address, address_key(&entry->address), entry);
    }
    entry->count += (uint64_t) count;
    entry->viewers += (uint64_t) viewers;
    self->viewers += (uint64_t) viewers;
    if (entry->count == 0) {
        (void) hash_remove(self->by_address, address_key(&entry->address));
        mem_free(entry);
    }
}

int limits_enter(struct limits *self, const struct limits_address *address)
{
    if (is_unix_socket(address)) {
        return 0;
    }
    if (self->count >= self->total_max) {
        return ERR_OVERLOADED;
    }
    if (address_is_full(self, address, false)) {
        return ERR_QUOTA;
    }
    address_add(self, address, 1, 0);
    self->count++;
    return 0;
}

void limits_leave(struct limits *self, const struct limits_address *address)
{
    if (address->refusal != 0) {
        self->surplus--;
    } else if (!is_unix_socket(address)) {
        if (!address->is_free) {
            address_add(self, address, -1, 0);
        }
        self->count--;
    }
}

bool limits_enter_surplus(struct limits *self, struct limits_address *address, int refusal)
{
    if (self->surplus == SURPLUS_MAX) {
        return false;
    }
    self->surplus++;
    address->refusal = refusal;
    return true;
}

int limits_admit(struct limits *self, struct limits_address *address)
{
    if (address->refusal != 0) {
        address->refusal = limits_enter(self, address);
        self->surplus -= address->refusal == 0;
    }
    return address->refusal;
}

/* --- requests --- */

/* Is the client counted only during this request? */
static int counts_alone(const struct limits_use *use)
{
    return use->is_forwarded || use->client.is_free;
}

int limits_begin_use(struct limits *self, struct limits_use wanted, struct limits_use *ret_use)
{
    if (is_unix_socket(&wanted.client) || (!wanted.is_forwarded && !wanted.is_viewer)) {
        return 0;
    }
    if (address_is_full(self, &wanted.client, wanted.is_viewer)) {
        return ERR_QUOTA;
    }
    if (wanted.is_viewer &&
        self->viewers >= min_u64(self->total_max, descriptors_for_clients()) * 3 / 4) {
        return ERR_OVERLOADED;
    }
    address_add(self, &wanted.client, counts_alone(&wanted), wanted.is_viewer);
    *ret_use = wanted;
    return 0;
}

void limits_end_use(struct limits *self, struct limits_use *use)
{
    if (use->is_forwarded || use->is_viewer) {
        address_add(self, &use->client, -counts_alone(use), -use->is_viewer);
    }
    *use = (struct limits_use){0};
}

void limits_log_in(struct limits *self, struct limits_address *address, struct limits_use *use)
{
    if (address->is_free || address->refusal != 0 || is_unix_socket(address) ||
        limits_address_is_loopback(address)) {
        return;
    }
    address->is_free = true;
    if (use->is_viewer && !use->is_forwarded) {
        use->client.is_free = true; /* it counts as a viewer until the request ends */
    } else {
        address_add(self, address, -1, 0);
    }
}

uint64_t limits_count(const struct limits *self)
{
    return self->count;
}
