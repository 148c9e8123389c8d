/* shred: see the header. Deletes no object: logd does that (logd/ship/clean.h). Must never return 0
 * while a node or the store may have records of the stream, unless it has said so. */
#include "adminctl/stream/shred.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "common/gateways/amqp_names.h"

#include "adminctl/base/partitions.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/store.h"
#include "adminctl/stream/erasure.h"

enum { FAMILY_MAX = 256, MIRRORS_WAIT_MS = 45000 };

/* A stream, the streams that it was restored from, and those that drills have made of it. */
struct family {
    struct uuid stream; /* nil: it was deleted before */
    struct uuid ids[FAMILY_MAX];
    size_t count;
    bool can_erase; /* it exists, and a Delete of it would not be refused */
    bool has_timers;
    bool is_filled; /* by a mirror or a restore, so it refuses an Erase */
    bool is_deleted;
};

struct shred {
    struct family *families; /* of the chosen partitions */
    uint32_t count;
    shred_id_fn *find_id;
    bool has_store;
    bool has_erasures;   /* false: the cluster is below level 7 */
    bool is_unavailable; /* an Erase has waited in vain, so no further one is tried */
    bool mirror_is_late;
    bool was_deleted; /* a stream was deleted before, so it cannot tell its mirrors */
    char untold[256]; /* why a stream that exists could not tell its mirrors; "": all could */
    struct erased erased;
};

static struct shred *running; /* for the callbacks of partitions_each */

struct shred *shred_new(const struct ctl *ctl)
{
    struct shred *self = MEM_NEW(struct shred);
    self->count = ctl->partitions->is_whole ? ctl->partitions->count : 1;
    self->families = MEM_NEW_ARRAY(self->count, struct family);
    return self;
}

void shred_destroy(struct shred **self)
{
    mem_free((*self)->families);
    MEM_FREE(*self);
}

static struct family *current_family(const struct shred *self, const struct ctl *ctl)
{
    return &self->families[ctl->partitions->is_whole ? ctl->partitions->current : 0];
}

/* --- relatives in the store --- */

static void add(struct family *self, const struct uuid *id)
{
    size_t i = 0;
    while (i < self->count && !uuid_equal(&self->ids[i], id)) {
        i++;
    }
    if (i == self->count && i < FAMILY_MAX) {
        self->ids[self->count++] = *id;
    }
}

struct looking {
    struct family *family;
    struct uuid found;
    bool has_found;
};

static bool on_name(void *ud, const char *name)
{
    struct looking *self = ud;
    self->has_found = relatives_stream_of(span_of(name), &self->found) &&
                      relatives_are(&self->found, &self->family->stream);
    return false;
}

/* Add the stream and its relatives, as far as they have objects. */
static int add_relatives(struct ctl *ctl, struct family *self)
{
    static const char *const folders[] = {"h/", "s/"};
    int result = 0;
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        struct looking looking = {self, relatives_first(&self->stream), true};
        while (result == 0 && looking.has_found) {
            char after[CHUNK_OBJECT_NAME_BYTES];
            relatives_behind(&looking.found, folders[i][0], after);
            struct uuid before = looking.found;
            looking.has_found = false;
            result = lost_walk(ctl, folders[i], after, on_name, &looking);
            looking.has_found = looking.has_found && !uuid_equal(&before, &looking.found);
            if (looking.has_found) {
                add(self, &looking.found);
            }
        }
    }
    return result;
}

/* --- before the deletion --- */

/* Find out whether a store is set, and whether the cluster has erasures. One of them is needed. */
static int check_cluster(struct shred *self, struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, store);
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    int result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE, "use the store", &store);
    if (result != 0) {
        return result;
    }
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__SET)};
    result = ASK(ctl, &request, "get the level of the cluster", &status); /* it changes nothing */
    if (result != 0) {
        return result;
    }
    self->has_store = store->store != NULL && store->store->address != NULL;
    self->has_erasures = status->level >= CLUSTER_LEVEL_SEVEN;
    return self->has_store || !self->has_erasures ? store_require(ctl, NULL) : 0;
}

static void note_untold(struct shred *self, const char *stream, const char *reason)
{
    (void) snprintf(self->untold, sizeof(self->untold), "'%s': %s", stream, reason);
}

static int describe_one(struct ctl *ctl)
{
    struct family *family = current_family(running, ctl);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    struct uuid id;
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(ctl->arguments[0])};
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED) {
        running->was_deleted = true;
        return 0;
    }
    if (error != 0 && !running->has_store && error != ERR_DENIED) {
        note_untold(running, request.name, "it does not answer");
        return 0;
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, ctl->what);
    }
    const Railgun__StreamInfo *info = answer->stream;
    (void) uuid_from_bytes(bytes_of(info->stream_id), &family->stream); /* the server sends it */
    /* The ID of a stream that was restored in format 2 does not show its origin. */
    for (size_t i = 0; i < info->n_restored_from; i++) {
        if (uuid_from_bytes(bytes_of(info->restored_from[i]), &id) == 0) {
            add(family, &id);
        }
    }
    add(family, &family->stream);
    family->can_erase = (!running->find_id(ctl, &id) || uuid_equal(&id, &family->stream)) &&
                        info->spec != NULL && info->spec->timers_of == NULL &&
                        strcmp(request.name, AMQP_RELAY_STREAM) != 0;
    family->has_timers = family->can_erase && info->spec->timers;
    family->is_filled = family->can_erase && (info->spec->restoring || info->spec->copy_of != NULL);
    bool is_closed = running->has_store && info->spec != NULL && info->spec->restoring;
    int result = is_closed ? add_relatives(ctl, family) : 0;
    if (result == 0 && is_closed && family->count > 1) {
        result =
            ctl_refuse(ERR_DIFFERS,
                       "stream '%s' is still being restored, so the store would keep the objects "
                       "of the lost stream. Repeat `adminctl restore` first",
                       request.name);
    }
    return result;
}

/* JetStream's deny_delete, which every bucket has, forbids an Erase of all records but no purge. */
static int purge_and_erase(struct ctl *ctl, Railgun__Erase request, Railgun__Error **ret_refusal)
{
    LOCAL_MESSAGE(Railgun__PurgeOk, answer);
    Railgun__Purge purge = {MESSAGE(purge), .stream = request.stream, .has_stream_id = true,
                            .stream_id = request.stream_id};
    SCAN_FREE(ret_refusal);
    int error = ASK_QUIETLY(ctl, &purge, &answer, ret_refusal);
    request.has_all = request.all = false;
    return error != 0 ? error : erasure_begin(ctl, &request, &running->erased, ret_refusal);
}

/* Erase all records before the deletion. A refusal does not prevent the deletion. */
static int erase_one(struct ctl *ctl)
{
    struct family *family = current_family(running, ctl);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    if (!family->can_erase) {
        return 0;
    }
    Railgun__Erase request = {
        MESSAGE(erase),        .stream = borrowed(CURRENT_ADDRESS(ctl)),
        .has_stream_id = true, .stream_id = {sizeof(family->stream.bytes), family->stream.bytes},
        WITH(all, true),       WITH(hurries, true)};
    int error = running->is_unavailable ? ERR_NO_QUORUM
                                        : erasure_begin(ctl, &request, &running->erased, &refusal);
    if (error == ERR_DENIED && !family->has_timers) {
        error = purge_and_erase(ctl, request, &refusal);
    }
    running->is_unavailable = error == ERR_NO_QUORUM;
    if (error != 0 && !family->is_filled) {
        note_untold(running, ctl->arguments[0],
                    refusal != NULL && refusal->detail != NULL ? refusal->detail : err_text(error));
    }
    return 0;
}

/* A deleted stream tells its mirrors nothing, so they must hear of the erasure first. */
static int await_mirrors(struct shred *self, struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ErasuresOk, state);
    const struct erasure_wait wait = {ctl->arguments[0], self->erased.number, .skips_down = true,
                                      .until_ms = ctl_now_ms() + MIRRORS_WAIT_MS};
    int result = erasure_wait(ctl, wait, &state);
    bool is_late = false;
    for (size_t i = 0; result == 0 && state->done < wait.number && i < state->n_left; i++) {
        is_late |= state->left[i]->place != RAILGUN__ERASURE_REST__PLACE__NODE;
        self->mirror_is_late |= state->left[i]->place == RAILGUN__ERASURE_REST__PLACE__MIRROR;
    }
    if (is_late && !self->mirror_is_late) {
        ctl_note("if a mirror copies the stream, check at its site that the copy is empty, and run "
                 "`adminctl erasure status --wait` there");
    }
    return result;
}

int shred_prepare(struct shred *self, struct ctl *ctl, shred_id_fn *find_id)
{
    running = self;
    self->find_id = find_id;
    int result = check_cluster(self, ctl);
    if (result != 0) {
        return result;
    }
    result = partitions_each(ctl, describe_one);
    if (result != 0 || !self->has_erasures) {
        return result;
    }
    result = partitions_each(ctl, erase_one);
    return result == 0 && self->erased.number != 0 ? await_mirrors(self, ctl) : result;
}

/* --- after the deletion --- */

void shred_note_deleted(struct shred *self, const struct ctl *ctl, struct span id)
{
    struct family *family = current_family(self, ctl);
    struct uuid deleted = {{0}};
    (void) uuid_from_bytes(id, &deleted);            /* the server sends it */
    if (!relatives_are(&deleted, &family->stream)) { /* it was deleted before */
        family->count = 0;
    }
    family->stream = deleted;
    family->is_deleted = true;
    add(family, &deleted);
}

static void note_repeat(const struct shred *self, const struct family *family)
{
    ctl_note("the stream is deleted, but may not be shredded yet. To wait for that, repeat the "
             "command with %s%s",
             HINT("--id %s", UUID_TEXT(&family->stream)),
             self->count > 1 ? STR_FORMAT(64, ", and only for --partition %u",
                                          (unsigned) (family - self->families))
                             : "");
}

static int await_objects(struct ctl *ctl, struct family *family)
{
    int result = add_relatives(ctl, family);
    return result == 0 ? store_wait_erased(ctl, family->ids, family->count) : result;
}

static const char *name_of(const struct shred *self, const struct ctl *ctl,
                           const struct family *family, struct buf *name)
{
    buf_set(name, span_of(self->count > 1 ? PARTITION_NAME(ctl->partitions->topic,
                                                           (uint32_t) (family - self->families))
                                          : ctl->arguments[0]));
    return buf_text(name);
}

/* An Erase with the ID of a stream that is deleted for good also removes its dead letters. Sets
 * *last to each family that it erases. */
static int erase_nodes(struct shred *self, struct ctl *ctl, struct family **last)
{
    LOCAL_BUF(name);
    for (uint32_t i = 0; i < self->count; i++) {
        struct family *family = &self->families[i];
        if (!family->is_deleted) {
            continue;
        }
        *last = family;
        LOCAL_MESSAGE(Railgun__Error, refusal);
        Railgun__Erase request = {
            MESSAGE(erase), .stream = borrowed(name_of(self, ctl, family, &name)),
            .has_stream_id = true,
            .stream_id = {sizeof(family->stream.bytes), family->stream.bytes}, WITH(hurries, true)};
        int error = erasure_begin(ctl, &request, &self->erased, &refusal);
        if (error != 0) {
            return ask_explain(ctl, error, refusal,
                               "erase the stream and its dead letters on the nodes");
        }
    }
    LOCAL_MESSAGE(Railgun__ErasuresOk, state);
    const struct erasure_wait wait = {buf_text(&name), self->erased.number, .skips_down = true};
    int result = erasure_wait(ctl, wait, &state);
    return result == 0 && state->done < wait.number
               ? erasure_refuse(state, "the stream is deleted, but not erased everywhere yet")
               : result;
}

/* Sets *last to each family that it waits for. */
static int await_store(struct shred *self, struct ctl *ctl, struct family **last)
{
    for (uint32_t i = 0; i < self->count; i++) {
        if (!self->families[i].is_deleted) {
            continue;
        }
        *last = &self->families[i];
        int result = await_objects(ctl, *last);
        if (result != 0) {
            return result;
        }
    }
    return lost_copy_wait(ctl);
}

int shred_finish(struct shred *self, struct ctl *ctl)
{
    struct family *last = NULL;
    for (uint32_t i = 0; i < self->count; i++) {
        last = self->families[i].is_deleted ? &self->families[i] : last;
    }
    if (last == NULL) {
        return 0;
    }
    int result = self->has_store ? await_store(self, ctl, &last) : 0;
    if (result == 0 && self->has_erasures) {
        result = erase_nodes(self, ctl, &last);
    }
    if (result != 0) {
        note_repeat(self, last);
        return result;
    }
    if (self->mirror_is_late) {
        return ctl_refuse(ERR_TIMEOUT,
                          "the stream is shredded here, but a mirror has not confirmed that. Shred "
                          "the copy at the mirror's site, too");
    }
    if (self->untold[0] != '\0') {
        return ctl_refuse(ERR_TIMEOUT,
                          "the stream and its dead letters are shredded here, but its mirrors, if "
                          "it has any, keep the records (%s). Shred each copy at its mirror's site",
                          self->untold);
    }
    if (self->was_deleted) {
        ctl_note("a deleted stream has no mirrors any more. If it had one, shred the copy at the "
                 "mirror's site");
    }
    ctl_note("%s",
             self->has_erasures
                 ? "backups and copies of the store still have its records: see "
                   "docs/operate/erase.md"
                 : "the nodes' journals, backups and copies of the store still have its records. "
                   "Those of the store cannot be read any more once you have changed the master "
                   "key (`adminctl store key --rotate`) and destroyed the old one");
    return 0;
}
