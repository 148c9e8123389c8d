/* authorities: see the header. Must never send a key to anybody but the raftd of another node. */
#include "raftd/cluster/authorities.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/tls/authority.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/base/to_leader.h"

enum {
    ACTIVE_MAX = 8, /* most authorities that sign at the same time */
    /* most authorities in all; retired ones are kept, so that no other node can bring them back */
    ALL_MAX = 1024,
    NAMES_MAX = 17, /* 8 of frontd, 8 of its tls.names, and one of raftd */
    NAME_SIZE = 254,
};

static const uint64_t LIFE_MS_MAX = UINT64_C(366) * 24 * 3600 * 1000;
static const char FILE_NAME[] = "authorities";

struct entry {
    char pin[PIN_SIZE];
    uint64_t created_us;
    struct buf secret;
    struct authority *authority; /* NULL: retired */
};

struct authorities {
    struct bus *bus;
    char *data_dir;
    struct entry *entries; /* in order of created_us, then pin */
    size_t count;
};

static void entry_release(struct entry *self)
{
    authority_close(&self->authority);
    buf_erase(&self->secret);
}

static size_t active_count(const struct authorities *self)
{
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++) {
        count += self->entries[i].authority != NULL;
    }
    return count;
}

static struct entry *entry_find(const struct authorities *self, struct span pin)
{
    for (size_t i = 0; i < self->count; i++) {
        if (span_is(pin, self->entries[i].pin)) {
            return &self->entries[i];
        }
    }
    return NULL;
}

/* --- the message --- */

static void entries_write(const struct authorities *self, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct entry *entry = &self->entries[i];
        size_t begin = pb_begin(out, AUTHORITIES__AUTHORITIES);
        pb_append_bytes(out, AUTHORITY__PIN, span_of(entry->pin));
        if (entry->authority != NULL) {
            pb_append_bytes(out, AUTHORITY__SECRET, buf_span(&entry->secret));
        }
        pb_append_fixed64(out, AUTHORITY__CREATED_US, entry->created_us);
        pb_end(out, begin);
    }
}

static int entry_read(struct span message, struct entry *ret_entry)
{
    struct authority_view given;
    int result = authority_view_read(message, &given);
    struct entry entry = {.created_us = given.created_us};
    if (result == 0 &&
        (given.pin.size != PIN_SIZE - 1 || str_copy(entry.pin, PIN_SIZE, given.pin) != 0)) {
        result = ERR_BAD_FORMAT;
    }
    if (result == 0 && given.secret.size != 0) {
        result = authority_open(given.secret, &entry.authority);
    }
    if (result == 0 && entry.authority != NULL) {
        buf_append(&entry.secret, given.secret);
        result = strcmp(authority_pin(entry.authority), entry.pin) == 0 ? 0 : ERR_BAD_FORMAT;
    }
    if (result != 0) {
        entry_release(&entry);
        return ERR_BAD_FORMAT;
    }
    *ret_entry = entry;
    return 0;
}

static void entry_insert(struct authorities *self, const struct entry *entry)
{
    size_t at = self->count;
    self->entries = mem_resize(self->entries, self->count + 1, sizeof(*entry));
    while (at != 0 && (self->entries[at - 1].created_us > entry->created_us ||
                       (self->entries[at - 1].created_us == entry->created_us &&
                        strcmp(self->entries[at - 1].pin, entry->pin) > 0))) {
        self->entries[at] = self->entries[at - 1];
        at--;
    }
    self->entries[at] = *entry;
    self->count++;
}

/* Take over what is new. An authority that was retired anywhere stays retired. */
static int entries_merge(struct authorities *self, struct span message, bool *ret_changed)
{
    struct authorities_view given;
    int result = authorities_view_read(message, &given);
    for (struct span item; view_next_bytes(&given.authorities, &item);) {
        struct entry entry;
        if (self->count == ALL_MAX || entry_read(item, &entry) != 0) {
            return ERR_BAD_FORMAT;
        }
        struct entry *known = entry_find(self, span_of(entry.pin));
        if (known == NULL) {
            entry_insert(self, &entry);
            *ret_changed = true;
            continue;
        }
        if (known->authority != NULL && entry.authority == NULL) {
            entry_release(known);
            *ret_changed = true;
        }
        entry_release(&entry);
    }
    return result;
}

/* --- the file and the others --- */

static int entries_save(const struct authorities *self)
{
    LOCAL_SECRET(content);
    entries_write(self, &content);
    int result = small_file_save(self->data_dir, FILE_NAME, buf_span(&content));
    if (result != 0) {
        log_error("the certificate authorities cannot be saved", "dir=\"%s\" error=%s",
                  self->data_dir, err_name(result));
    }
    return result;
}

static void tell(const struct authorities *self, struct bus_link *link)
{
    LOCAL_SECRET(meta);
    if (link_is_other_raftd(link)) {
        entries_write(self, &meta);
    }
    if (link_is_other_raftd(link) || strncmp(bus_link_name(link), "frontd-", 7) == 0) {
        /* If this fails, a raftd gets the change in its next session, a frontd with its next
         * certificate. */
        (void) bus_tell(link, RAILGUN__BUS_TYPE__BUS_CATALOG_AUTHORITIES, buf_span(&meta));
    }
}

static void tell_all(const struct authorities *self)
{
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        tell(self, link);
    }
}

void authorities_on_up(struct authorities *self, struct bus_link *link)
{
    if (self->count != 0 && link_is_other_raftd(link)) {
        tell(self, link);
    }
}

void authorities_on_message(struct authorities *self, struct bus_link *link, struct span message)
{
    LOCAL_SECRET(ours);
    bool is_changed = false;
    if (!link_is_other_raftd(link)) {
        return;
    }
    int result = entries_merge(self, message, &is_changed);
    if (result != 0) {
        log_error("the certificate authorities of another node cannot be read",
                  "node=%u remedy=\"run the same version on all nodes\"", bus_link_node(link));
    }
    if (is_changed) {
        /* An error is logged, and the entries come again with the next session. */
        (void) entries_save(self);
        tell_all(self);
        return;
    }
    entries_write(self, &ours);
    if (result == 0 && !span_equal(buf_span(&ours), message)) {
        tell(self, link); /* the sender lacks an entry that this node has */
    }
}

/* --- life --- */

static void on_end(void *ud)
{
    struct authorities *self = ud;
    for (size_t i = 0; i < self->count; i++) {
        entry_release(&self->entries[i]);
    }
    mem_free(self->entries);
    mem_free(self->data_dir);
}

int authorities_open(struct owner *owner, struct bus *bus, const char *data_dir,
                     struct authorities **ret_authorities)
{
    LOCAL_SECRET(content);
    bool is_changed = false;
    struct authorities *self = OWNER_NEW(owner, struct authorities);
    owner_on_end(owner, on_end, self);
    self->bus = bus;
    self->data_dir = mem_strdup(data_dir);
    int result = small_file_load(data_dir, FILE_NAME, &content);
    if (result == 0) {
        result = entries_merge(self, buf_span(&content), &is_changed);
    }
    if (result != 0 && result != ERR_NOT_FOUND) {
        log_error("the certificate authorities cannot be read",
                  "file=\"%s/%s\" error=%s remedy=\"restore it from a copy or from another node; "
                  "without it, make it an empty file and give all clients new connection strings\"",
                  data_dir, FILE_NAME, err_name(result));
        return result;
    }
    *ret_authorities = self;
    return 0;
}

/* --- changes --- */

bool authorities_exist(const struct authorities *self)
{
    return active_count(self) != 0;
}

int authorities_add(struct authorities *self)
{
    struct entry entry = {.created_us = timesource_real_us(timesource_system())};
    if (active_count(self) >= ACTIVE_MAX || self->count == ALL_MAX) {
        return ERR_QUOTA;
    }
    if (self->count != 0 && entry.created_us <= self->entries[self->count - 1].created_us) {
        /* a clock is or was wrong, but the new one must be the newest */
        entry.created_us = self->entries[self->count - 1].created_us + 1;
    }
    int result = authority_make(&entry.secret);
    if (result == 0) {
        result = authority_open(buf_span(&entry.secret), &entry.authority);
    }
    if (result != 0) {
        entry_release(&entry);
        return result;
    }
    memcpy(entry.pin, authority_pin(entry.authority), PIN_SIZE);
    entry_insert(self, &entry);
    result = entries_save(self);
    if (result != 0) {
        struct entry *added = entry_find(self, span_of(entry.pin));
        entry_release(added);
        memmove(added, added + 1,
                sizeof(*added) * (size_t) (self->entries + --self->count - added));
        return result;
    }
    log_info("a certificate authority was made", "pin=%s", entry.pin);
    tell_all(self);
    return 0;
}

int authorities_retire(struct authorities *self, struct span pin)
{
    struct entry *entry = entry_find(self, pin);
    if (entry == NULL || entry->authority == NULL) {
        return ERR_NOT_FOUND;
    }
    if (active_count(self) == 1) {
        return ERR_BAD_REQUEST;
    }
    struct entry before = *entry;
    entry->authority = NULL;
    entry->secret = (struct buf){0};
    int result = entries_save(self);
    if (result != 0) {
        *entry = before;
        return result;
    }
    entry_release(&before);
    log_info("a certificate authority was retired", "pin=%s", entry->pin);
    tell_all(self);
    return 0;
}

bool authorities_is_retired(const struct authorities *self, struct span pin)
{
    const struct entry *entry = entry_find(self, pin);
    return entry != NULL && entry->authority == NULL;
}

bool authorities_has_new(const struct authorities *self, uint64_t within_ms)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    uint64_t made_us = self->count != 0 ? self->entries[self->count - 1].created_us : 0;
    return (now_us > made_us ? now_us - made_us : made_us - now_us) / 1000 <= within_ms;
}

/* --- answers --- */

int authorities_sign(struct authorities *self, struct span request, const char *host,
                     struct buf *answer)
{
    char names[NAMES_MAX][NAME_SIZE];
    const char *pointers[NAMES_MAX] = {host};
    size_t name_count = 1;
    struct catalog_sign_view sign;
    int result = catalog_sign_view_read(request, &sign);
    for (struct span item; view_next_bytes(&sign.names, &item);) {
        if (name_count < NAMES_MAX && str_copy(names[name_count], NAME_SIZE, item) == 0) {
            pointers[name_count] = names[name_count];
            name_count++;
        }
    }
    if (result == 0 && !authorities_exist(self)) {
        result = authorities_add(self);
    }
    for (size_t i = 0; i < self->count && result == 0; i++) {
        LOCAL_BUF(chain);
        if (self->entries[i].authority != NULL) {
            result = authority_sign(self->entries[i].authority, sign.public_key, pointers,
                                    name_count, min_u64(sign.life_ms, LIFE_MS_MAX), &chain);
            pb_append_bytes(answer, CATALOG_SIGN_OK__CHAINS, buf_span(&chain));
        }
    }
    return result;
}

uint64_t authorities_age_days(const struct authorities *self)
{
    enum { YEAR_2010_DAYS = 14610 };
    const uint64_t day_us = UINT64_C(86400000000);
    uint64_t today = timesource_real_us(timesource_system()) / day_us;
    for (size_t i = 0; i < self->count; i++) { /* the oldest comes first */
        uint64_t day = self->entries[i].created_us / day_us;
        if (self->entries[i].authority != NULL && day > YEAR_2010_DAYS && day < today) {
            return today - day;
        }
    }
    return 0;
}

void authorities_list(const struct authorities *self, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct entry *entry = &self->entries[i];
        LOCAL_BUF(certificate);
        if (entry->authority != NULL &&
            authority_certificate(entry->authority, &certificate) == 0) {
            VIEW_WRITE(out, cluster_ok,
                       WITH_MESSAGE(authorities, authority_info, WITH(pin, span_of(entry->pin)),
                                    WITH(created_us, entry->created_us),
                                    WITH(certificate, buf_span(&certificate))));
        }
    }
}
