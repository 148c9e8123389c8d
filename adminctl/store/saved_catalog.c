/* saved_catalog: see the header. Changes nothing in the store. */
#include "adminctl/store/saved_catalog.h"

#include <poll.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "common/chunk/stream_head.h"
#include "common/wire/catalog.view.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/store.h"

enum {
    OWNER_MAX = 4096,
    READS_MAX = 3, /* a cluster that still runs may replace the copy while it is read */
    LOOK_MS = 50,
    LOOK_MS_MAX = 1000,
    WAIT_MS_MAX = 600000, /* longer than the wait of uploads after a start */
};

static const char FOLDER[] = "catalogue/";

/* --- the content --- */

void lost_copy_release(struct lost_copy *self)
{
    for (size_t i = 0; i < self->count; i++) {
        struct lost_entry *entry = &self->entries[i];
        for (size_t j = 0; j < entry->group_count; j++) {
            SCAN_FREE(&entry->groups[j]);
        }
        mem_free(entry->groups);
        mem_free(entry->path);
        SCAN_FREE(&entry->stream);
    }
    mem_free(self->entries);
    hash_destroy(&self->paths);
    hash_destroy(&self->relatives);
    SCAN_FREE(&self->list);
    buf_release(&self->content);
    buf_release(&self->problem);
    *self = (struct lost_copy){0};
}

static int add_stream(struct lost_copy *self, struct span message)
{
    struct lost_entry *entry = &self->entries[self->count++];
    uint8_t room[NAME_PATH_SIZE_MAX];
    int error = SCAN_UNPACK(message, railgun__catalog_stream, &entry->stream);
    const Railgun__CatalogStream *stream = entry->stream;
    if (error != 0 || stream->namespace_ == NULL || stream->name == NULL ||
        name_check(span_of(stream->namespace_)) != NULL ||
        name_check(span_of(stream->name)) != NULL) {
        return ERR_CORRUPT;
    }
    if (self->list != NULL &&
        (stream->spec == NULL || uuid_from_bytes(bytes_of(stream->stream_id), &entry->id) != 0)) {
        return ERR_CORRUPT;
    }
    struct span path = name_path(span_of(stream->namespace_), span_of(stream->name), room);
    entry->path = mem_text(path.data, path.size);
    if (stream->deleted_us == 0) {
        (void) hash_put(self->paths, span_of(entry->path), entry); /* no path comes twice */
    }
    /* A restore that was given up says nothing about the stream that it began with. */
    bool is_given_up = stream->deleted_us != 0 && stream->spec != NULL && stream->spec->restoring;
    if (!is_given_up && (stream->deleted_us == 0 || lost_copy_relative(self, &entry->id) == NULL)) {
        (void) hash_put(self->relatives, span_make(entry->id.bytes, RELATIVES_BYTES),
                        entry); /* replaces a deleted one */
    }
    return 0;
}

static int add_group(struct lost_copy *self, struct span message)
{
    struct lost_entry *entry = &self->entries[self->count - 1];
    Railgun__CatalogGroup *group = NULL;
    if (SCAN_UNPACK(message, railgun__catalog_group, &group) != 0) {
        return ERR_CORRUPT;
    }
    entry->groups = mem_resize(entry->groups, entry->group_count + 1, sizeof(void *));
    entry->groups[entry->group_count++] = group;
    return group->name != NULL && (self->list == NULL || group->spec != NULL) ? 0 : ERR_CORRUPT;
}

static int parse(struct lost_copy *self)
{
    struct catalog_changes_view copy = catalog_changes_view(buf_span(&self->content));
    int error =
        copy.has_store_copy ? SCAN_UNPACK(copy.store_copy, railgun__store_copy, &self->list) : 0;
    if (error != 0 ||
        (self->list != NULL && (self->list->next == NULL || self->list->lost == NULL)) ||
        cluster_mode_read(view_last_bytes(copy.mode), &self->mode) != 0) {
        return ERR_CORRUPT;
    }
    self->revision = copy.revision;
    self->users = view_last_bytes(copy.users);
    self->entries = MEM_NEW_ARRAY((size_t) copy.streams.count + 1, struct lost_entry);
    self->paths = hash_new();
    self->relatives = hash_new();
    /* Take both lists in the order of their bytes: a group belongs to the stream before it. */
    struct span stream;
    struct span group;
    bool has_stream = view_next_bytes(&copy.streams, &stream);
    bool has_group = view_next_bytes(&copy.groups, &group);
    while (error == 0 && (has_stream || has_group)) {
        if (has_stream && (!has_group || stream.data < group.data)) {
            error = add_stream(self, stream);
            has_stream = view_next_bytes(&copy.streams, &stream);
        } else {
            error = self->count != 0 ? add_group(self, group) : 0;
            has_group = view_next_bytes(&copy.groups, &group);
        }
    }
    return error;
}

const struct lost_entry *lost_copy_relative(const struct lost_copy *self, const struct uuid *id)
{
    return hash_get(self->relatives, span_make(id->bytes, RELATIVES_BYTES));
}

bool lost_copy_may_lack_stream(const struct lost_copy *self, uint64_t log_group)
{
    return log_group >= self->list->next->log_group || log_group <= self->list->lost->log_group ||
           cluster_skipped_has(&self->mode.log_groups, log_group);
}

bool lost_copy_may_lack_group(const struct lost_copy *self, uint64_t group_id)
{
    return group_id >= self->list->next->group_id || group_id <= self->list->lost->group_id ||
           cluster_skipped_has(&self->mode.group_ids, group_id);
}

bool lost_predecessor(const Railgun__StoreRestored *restored, struct uuid *ret_cluster)
{
    return restored != NULL && uuid_from_bytes(bytes_of(restored->cluster), ret_cluster) == 0;
}

/* --- its two names --- */

static int read_name(struct ctl *ctl, struct span masters, const char *name,
                     struct lost_copy *ret_copy)
{
    struct lost_object object;
    int result = lost_read_whole(ctl, name, &object);
    const char *refusal = object.problem;
    int error = result != 0 || refusal != NULL ? ERR_TIER_UNAVAILABLE
                : object.is_missing            ? ERR_NOT_FOUND
                                               : 0;
    if (error == 0) {
        error = stream_head_read(masters, buf_span(&object.content), &ret_copy->content);
        error = error == 0 ? parse(ret_copy) : error == ERR_DENIED ? error : ERR_CORRUPT;
    }
    if (error != 0) {
        lost_copy_release(ret_copy);
        ret_copy->error = error;
        buf_printf(&ret_copy->problem, "%s: %s", name,
                   refusal != NULL          ? refusal
                   : error == ERR_NOT_FOUND ? "it is missing"
                                            : "it is damaged, or needs another master key");
    }
    lost_object_release(&object);
    return result;
}

/* The copy under the first name is written first, and format 2 has no other. So if that copy may
 * be readable later, the second copy does not replace it. */
static bool is_second_better(const struct lost_copy *first, const struct lost_copy *second)
{
    if (first->error == ERR_NOT_FOUND || first->error == ERR_CORRUPT) {
        return second->error != ERR_NOT_FOUND;
    }
    if (first->list == NULL || second->list == NULL) {
        return false;
    }
    return second->mode.recoveries != first->mode.recoveries
               ? second->mode.recoveries > first->mode.recoveries
               : second->revision > first->revision;
}

int lost_copy_read(struct ctl *ctl, struct span masters, const struct uuid *cluster,
                   struct lost_copy *ret_copy)
{
    struct lost_copy copies[STREAM_HEAD_COPIES] = {0};
    int result = 0;
    for (unsigned i = 0; result == 0 && i < STREAM_HEAD_COPIES; i++) {
        char name[CHUNK_OBJECT_NAME_BYTES];
        unsigned reads = 0;
        stream_head_copy_name(cluster, i, name);
        do {
            lost_copy_release(&copies[i]);
            result = read_name(ctl, masters, name, &copies[i]);
        } while (copies[i].error == ERR_CORRUPT && ++reads < READS_MAX);
    }
    bool second = is_second_better(&copies[0], &copies[1]);
    *ret_copy = copies[second];
    ret_copy->cluster = *cluster;
    if (ret_copy->list != NULL) { /* it is intact, and its release writes both names */
        ret_copy->spare_error = copies[!second].error;
        buf_append(&ret_copy->problem, buf_span(&copies[!second].problem));
        (void) buf_text(&ret_copy->problem); /* adds the NUL */
    }
    lost_copy_release(&copies[!second]);
    return result;
}

/* --- clusters --- */

int lost_own_cluster(struct ctl *ctl, struct uuid *ret_cluster)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    *ret_cluster = (struct uuid){{0}};
    int result = ask_describe(ctl, NULL, NULL, "ask for the cluster", &answer);
    if (result == 0) {
        ProtobufCBinaryData id = answer->node->cluster;
        (void) uuid_from_bytes(bytes_of(id), ret_cluster); /* else it stays nil */
    }
    return result;
}

struct clusters { /* that have a copy in the store */
    struct uuid owner;
    bool has_owner;
    struct uuid last;
    size_t count;
    struct buf names;
};

static bool add_cluster(void *ud, const char *name)
{
    struct clusters *self = ud;
    struct uuid id;
    struct span rest = span_of(name + strlen(FOLDER));
    struct span text = str_take(&rest, '.');
    if (uuid_parse(text, &id) == 0 && !uuid_equal(&id, &self->last)) {
        self->last = id;
        self->count++;
        self->has_owner = self->has_owner || uuid_equal(&id, &self->owner);
        buf_printf(&self->names, "\n  %.*s", (int) text.size, (const char *) text.data);
    }
    return true;
}

int lost_owner(struct ctl *ctl, struct uuid *ret_cluster)
{
    LOCAL_BUF(owner);
    char *refusal = NULL;
    int result = lost_read(ctl, "owner", 0, OWNER_MAX, &owner, &refusal);
    struct span text = buf_span(&owner);
    *ret_cluster = (struct uuid){{0}};
    (void) uuid_parse(str_take(&text, ' '), ret_cluster); /* else it stays nil */
    mem_free(refusal);
    return result;
}

int lost_last_cluster(struct ctl *ctl, const struct uuid *owner, struct uuid *ret_cluster)
{
    struct clusters all = {.owner = *owner};
    bool is_named = !uuid_is_nil(owner);
    int result = lost_walk(ctl, FOLDER, "", add_cluster, &all);
    *ret_cluster = is_named ? all.owner : all.last;
    if (result == 0 && !all.has_owner && all.count > !is_named) {
        result =
            ctl_refuse(ERR_DIFFERS,
                       "nothing is restored, because %s. Repeat the command with --cluster ID. "
                       "The store has the catalogues of these clusters:%s",
                       is_named ? "the store has no catalogue of the cluster that the object "
                                  "`owner` names"
                                : "the object `owner` cannot be read, which says what cluster has "
                                  "used the store last",
                       buf_text(&all.names));
    }
    buf_release(&all.names);
    return result;
}

/* --- the cluster's own copy --- */

int lost_copy_wait(struct ctl *ctl)
{
    uint64_t began_ms = ctl_now_ms();
    for (int pause_ms = LOOK_MS;; pause_ms += pause_ms < LOOK_MS_MAX ? LOOK_MS : 0) {
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        uint64_t waited_ms = ctl_now_ms() - began_ms;
        Railgun__Cluster request = {MESSAGE(cluster), .op = RAILGUN__CLUSTER__OP__STORE,
                                    WITH(copy_now, 1)};
        int result = store_send(ctl, &request, "copy the catalogue to the store", &answer);
        if (result != 0) {
            return result;
        }
        uint64_t lag_ms = answer->store != NULL ? answer->store->copy_lag_ms : 0;
        bool has_leader = !answer->no_quorum;
        bool is_checked = answer->store == NULL || answer->store->copy_checked_ms <= waited_ms;
        if (has_leader && is_checked && (lag_ms == 0 || lag_ms < waited_ms)) {
            return 0;
        }
        if (!has_leader || waited_ms > WAIT_MS_MAX) {
            return ctl_refuse(
                has_leader ? ERR_TIMEOUT : ERR_NO_QUORUM,
                "the store may lack the newest changes of streams and users, because %s",
                has_leader ? "it does not take them: `adminctl store check` says why"
                           : "the catalogue has no leader: see `adminctl cluster status`");
        }
        result = store_require(ctl, NULL);
        if (result != 0) {
            return result;
        }
        (void) poll(NULL, 0, pause_ms); /* a signal only shortens the pause */
    }
}
