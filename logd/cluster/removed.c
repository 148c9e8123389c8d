/* removed: see the header. Owns the two lists. Each line has the number of a log
 * group, the highest incarnation that was removed or stopped, and the highest that began after a
 * removal (0: none). A line for deleted streams may have a range of numbers. */
#include "logd/cluster/removed.h"

#include "common/base/crc32c.h"
#include "common/base/ranges.h"
#include "common/base/str.h"
#include "common/run/small_file.h"
#include "logd/base/core.h"

#define CHECK_FORMAT "crc32c %08" PRIx32 "\n"

enum { CHECK_BYTES = 16 };

enum list_kind { REMOVED, STOPPED, LIST_KINDS };

static const struct list_file {
    const char *name;
    const char *word;
} FILES[LIST_KINDS] = {
    [REMOVED] = {"removed-replicas", "removed"},
    [STOPPED] = {"stopped-replicas", "stopped"},
};

struct removed {
    uint64_t log_group;
    uint64_t upto[LIST_KINDS]; /* the highest incarnation in each list */
    uint64_t begun;            /* see removed_begin */
};

struct removed_lists {
    struct hash64 *lines;   /* struct removed by log group */
    struct ranges *deleted; /* the log groups with REMOVED_ALL */
    bool is_unsaved[LIST_KINDS];
};

static void removed_on_end(void *ud)
{
    struct removed_lists *self = ud;
    ranges_destroy(&self->deleted);
}

struct removed_lists *removed_new(struct logd *logd)
{
    struct removed_lists *self = OWNER_NEW(logd->owner, struct removed_lists);
    self->lines = owner_hash64(logd->owner, mem_free);
    self->deleted = ranges_new();
    owner_on_end(logd->owner, removed_on_end, self);
    return self;
}

static struct removed *get_or_make(struct logd *self, uint64_t log_group)
{
    struct removed *removed = hash64_get(self->removed->lines, log_group);
    if (removed == NULL) {
        removed = MEM_NEW(struct removed);
        removed->log_group = log_group;
        (void) hash64_put(self->removed->lines, log_group, removed); /* it was not in the table */
    }
    return removed;
}

/* Returns the entry, for a change that has to be written to this list. */
static struct removed *change(struct logd *self, uint64_t log_group, enum list_kind kind)
{
    struct removed *removed = get_or_make(self, log_group);
    self->removed->is_unsaved[kind] = true;
    self->has_removed = true;
    return removed;
}

static void add_deleted(struct logd *self, uint64_t log_group)
{
    ranges_set(self->removed->deleted, log_group, log_group, 0);
    self->removed->is_unsaved[REMOVED] = true;
    self->has_removed = true;
}

/* The last line has the checksum of those before it. */
static void parse(struct logd *self, enum list_kind kind, struct buf *text)
{
    const char *at = buf_text(text);
    for (const char *end = at + text->size - CHECK_BYTES; at < end; at++) {
        char *rest;
        uint64_t log_group = strtoull(at, &rest, 10);
        uint64_t last =
            *rest == '-' ? max_u64(strtoull(rest + 1, &rest, 10), log_group) : log_group;
        uint64_t upto = strtoull(rest, &rest, 10);
        uint64_t begun = strtoull(rest, &rest, 10);
        if (kind == REMOVED && upto == REMOVED_ALL) {
            ranges_set(self->removed->deleted, log_group, last, 0);
        } else {
            struct removed *removed = get_or_make(self, log_group);
            removed->upto[kind] = upto;
            removed->begun = kind == REMOVED ? begun : removed->begun;
        }
        self->log_group_max = max_u64(self->log_group_max, last);
        at = rest;
    }
}

static int read_list(struct logd *self, enum list_kind kind)
{
    const struct list_file *file = &FILES[kind];
    char event[80];
    LOCAL_BUF(text);
    int error = small_file_load(self->options.data_dir, file->name, &text);
    if (error == 0) {
        parse(self, kind, &text);
    }
    if (error == 0 || error == ERR_NOT_FOUND) {
        return 0;
    }
    (void) snprintf(event, sizeof(event), "the list of %s replicas and its copy cannot be read",
                    file->word);
    log_error(event,
              "file=%s/%s error=%s action=\"not started\" remedy=\"move the whole data directory "
              "away: the other nodes have the records of replicated streams. Streams with their "
              "only replica here are lost. Without only this file, records may be lost, too\"",
              self->options.data_dir, file->name, err_name(error));
    return error;
}

int removed_read(struct logd *self)
{
    int error = read_list(self, REMOVED);
    return error == 0 ? read_list(self, STOPPED) : error;
}

bool removed_is_deleted(const struct logd *self, uint64_t log_group)
{
    struct range range;
    return ranges_find(self->removed->deleted, log_group, &range);
}

uint32_t removed_upto(const struct logd *self, uint64_t log_group)
{
    if (removed_is_deleted(self, log_group)) {
        return REMOVED_ALL;
    }
    const struct removed *removed = hash64_get(self->removed->lines, log_group);
    return removed != NULL ? (uint32_t) removed->upto[REMOVED] : 0;
}

void removed_add(struct logd *self, uint64_t log_group, uint32_t incarnation)
{
    if (incarnation == REMOVED_ALL) {
        add_deleted(self, log_group);
    } else {
        change(self, log_group, REMOVED)->upto[REMOVED] = incarnation;
    }
}

/* Is there no stream with this number, which was given out? Then there never will be. */
static bool is_over(const struct logd *self, uint64_t log_group)
{
    return hash64_get(self->streams, log_group) == NULL && logd_catalog_lacks(self, log_group, 0) &&
           !logd_catalog_may_have_lost(self, log_group);
}

void removed_join(struct logd *self)
{
    struct removed_lists *lists = self->removed;
    struct range range;
    struct range next;
    if (!logd_catalog_is_current(self)) {
        return;
    }
    HASH64_EACH (const struct removed, line, lists->lines) {
        if (is_over(self, line->log_group)) {
            add_deleted(self, line->log_group);
            mem_free(hash64_remove(lists->lines, line->log_group));
        }
    }
    for (bool has = ranges_lowest(lists->deleted, &range);
         has && ranges_find_from(lists->deleted, range.last + 1, &next); range = next) {
        for (uint64_t at = range.last + 1; at < next.first && is_over(self, at); at++) {
            add_deleted(self, at);
        }
    }
}

uint32_t removed_stopped_upto(const struct logd *self, uint64_t log_group)
{
    const struct removed *removed = hash64_get(self->removed->lines, log_group);
    return removed != NULL ? (uint32_t) removed->upto[STOPPED] : 0;
}

void removed_add_stopped(struct logd *self, uint64_t log_group, uint32_t incarnation)
{
    if (incarnation > removed_stopped_upto(self, log_group)) {
        change(self, log_group, STOPPED)->upto[STOPPED] = incarnation;
    }
}

void removed_begin(struct logd *self, uint64_t log_group, uint32_t incarnation)
{
    if (removed_upto(self, log_group) != 0) {
        change(self, log_group, REMOVED)->begun = incarnation;
    }
}

uint32_t removed_begun(const struct logd *self, uint64_t log_group)
{
    const struct removed *removed = hash64_get(self->removed->lines, log_group);
    return removed != NULL ? (uint32_t) removed->begun : 0;
}

static void put_deleted(const struct logd *self, struct buf *text)
{
    RANGE_EACH (range, self->removed->deleted) {
        if (range.first != range.last) {
            buf_printf(text, "%" PRIu64 "-", range.first);
        }
        buf_printf(text, "%" PRIu64 " %" PRIu32 " 0\n", range.last, REMOVED_ALL);
    }
}

static int save_list(struct logd *self, enum list_kind kind)
{
    const struct list_file *file = &FILES[kind];
    LOCAL_BUF(text);
    if (!self->removed->is_unsaved[kind]) {
        return 0;
    }
    if (kind == REMOVED) {
        put_deleted(self, &text);
    }
    HASH64_EACH (const struct removed, removed, self->removed->lines) {
        if (removed->upto[kind] != 0 &&
            (kind == STOPPED || !removed_is_deleted(self, removed->log_group))) {
            buf_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", removed->log_group,
                       removed->upto[kind], kind == REMOVED ? removed->begun : 0);
        }
    }
    if (text.size == 0) {
        return 0; /* lines of deleted streams do no harm */
    }
    buf_printf(&text, CHECK_FORMAT, crc32c_extend(0, buf_span(&text)));
    int error = small_file_save(self->options.data_dir, file->name, buf_span(&text));
    if (error == 0) {
        self->removed->is_unsaved[kind] = false;
    } else {
        const char *event = STR_FORMAT(80, "the list of %s replicas cannot be written", file->word);
        log_error(event, "file=%s/%s error=%s action=\"their data stay, and are removed later\"",
                  self->options.data_dir, file->name, err_name(error));
    }
    return error;
}

int removed_save(struct logd *self)
{
    int error = save_list(self, STOPPED);
    return error == 0 ? save_list(self, REMOVED) : error;
}
