/* removed: see the header. Owns the two lists. Each line has the number of a log
 * group, the highest incarnation that was removed or stopped, and the highest that began after a
 * removal (0: none). */
#include "logd/cluster/removed.h"

#include "common/base/crc32c.h"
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
    bool is_unsaved[LIST_KINDS];
};

static struct removed *get_or_make(struct logd *self, uint64_t log_group)
{
    struct removed *removed = hash64_get(self->removed, log_group);
    if (removed == NULL) {
        removed = MEM_NEW(struct removed);
        removed->log_group = log_group;
        (void) hash64_put(self->removed, log_group, removed); /* it was not in the table */
    }
    return removed;
}

/* Returns the entry, for a change that has to be written to this list. */
static struct removed *change(struct logd *self, uint64_t log_group, enum list_kind kind)
{
    struct removed *removed = get_or_make(self, log_group);
    removed->is_unsaved[kind] = true;
    self->has_removed = true;
    return removed;
}

static void set_all_saved(struct logd *self, enum list_kind kind)
{
    HASH64_EACH (struct removed, removed, self->removed) {
        removed->is_unsaved[kind] = false;
    }
}

static bool has_unsaved(const struct logd *self, enum list_kind kind)
{
    HASH64_EACH (const struct removed, removed, self->removed) {
        if (removed->is_unsaved[kind]) {
            return true;
        }
    }
    return false;
}

/* The last line has the checksum of those before it. */
static void parse(struct logd *self, enum list_kind kind, struct buf *text)
{
    const char *at = buf_text(text);
    for (const char *end = at + text->size - CHECK_BYTES; at < end; at++) {
        char *rest;
        uint64_t log_group = strtoull(at, &rest, 10);
        struct removed *removed = get_or_make(self, log_group);
        removed->upto[kind] = strtoull(rest, &rest, 10);
        uint64_t begun = strtoull(rest, &rest, 10);
        removed->begun = kind == REMOVED ? begun : removed->begun;
        self->log_group_max = log_group > self->log_group_max ? log_group : self->log_group_max;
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

uint32_t removed_upto(const struct logd *self, uint64_t log_group)
{
    const struct removed *removed = hash64_get(self->removed, log_group);
    return removed != NULL ? (uint32_t) removed->upto[REMOVED] : 0;
}

void removed_add(struct logd *self, uint64_t log_group, uint32_t incarnation)
{
    change(self, log_group, REMOVED)->upto[REMOVED] = incarnation;
}

uint32_t removed_stopped_upto(const struct logd *self, uint64_t log_group)
{
    const struct removed *removed = hash64_get(self->removed, log_group);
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
    const struct removed *removed = hash64_get(self->removed, log_group);
    return removed != NULL ? (uint32_t) removed->begun : 0;
}

static int save_list(struct logd *self, enum list_kind kind)
{
    const struct list_file *file = &FILES[kind];
    LOCAL_BUF(text);
    if (!has_unsaved(self, kind)) {
        return 0;
    }
    HASH64_EACH (const struct removed, removed, self->removed) {
        if (removed->upto[kind] != 0) {
            buf_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", removed->log_group,
                       removed->upto[kind], kind == REMOVED ? removed->begun : 0);
        }
    }
    if (text.size == 0) {
        return 0; /* the lists only grow */
    }
    buf_printf(&text, CHECK_FORMAT, crc32c_extend(0, buf_span(&text)));
    int error = small_file_save(self->options.data_dir, file->name, buf_span(&text));
    if (error == 0) {
        set_all_saved(self, kind);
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
