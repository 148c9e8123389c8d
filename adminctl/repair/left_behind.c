/* left_behind: see the header. Changes nothing. Must never refuse a cluster that was restored from
 * the store, or one that takes it back from such a drill. */
#include "adminctl/repair/left_behind.h"

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/chunk/relatives.h"

#include "adminctl/repair/repair.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_streams.h"
#include "adminctl/store/store.h"

struct search {
    struct census census;
    struct span master_key;
    struct lost_folders folders;
    struct recents *recents;
};

/* What the store has of a stream. Zeroed: nothing that can be read. */
struct uploaded {
    struct uuid sender;
    uint64_t saved_us;
    uint64_t end;
    uint64_t last_ts_us; /* no record is later */
};

static int read_uploaded(struct search *self, const struct lost_folder *folder,
                         struct uploaded *ret_uploaded)
{
    struct lost_stream stream = {0};
    LOCAL_BUF(problem);
    int error = 0;
    int result = lost_read_state(self->census.ctl, self->master_key, self->recents, folder, &stream,
                                 &error, &problem);
    *ret_uploaded = (struct uploaded){0};
    if (error == 0) {
        uint64_t end = max_u64(stream.uploads.end, recents_end(self->recents, &folder->id));
        *ret_uploaded =
            (struct uploaded){stream.sender, stream.time_us, end, stream.uploads.last_ts_us};
    }
    lost_stream_release(&stream);
    return result;
}

/* The node with the newest replica; 0: the stream has no majority. */
static uint32_t find_node(const struct census *census, const struct census_stream *stream)
{
    struct diagnosis counted = {stream->stream, stream->nodes, census->node_count,
                                census->is_on_hold};
    const struct node_answer *newest = diagnosis_newest(&counted);
    return newest != NULL && diagnosis_choose(&counted, 0).verdict == DIAGNOSIS_HAVE_MAJORITY
               ? newest->node
               : 0;
}

/* Does the replica lack the store's last record, or have a later one in its place? */
static bool lacks_last(struct census *census, uint32_t node, uint64_t log_group,
                       const struct uploaded *saved)
{
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    answer = census_ask_replica(census, RAILGUN__REPAIR__STEP__REPORT, node, log_group);
    if (answer == NULL || saved->end <= 1) {
        return false;
    }
    uint64_t last = saved->end - 1;
    const Railgun__ReplicaReport *report = answer->replicas[0];
    /* of its own last record, an evicted stream knows only an upper bound of the time */
    bool is_exact = saved->end < report->next_offset || last >= report->local_from;
    return last >= report->next_offset ||
           (is_exact && saved->last_ts_us != 0 &&
            census_ask_time(census, node, log_group, &last) > saved->last_ts_us);
}

static int refuse(const Railgun__CatalogStream *stream, const char *remedy)
{
    return ctl_refuse(ERR_DIFFERS,
                      "cannot take the store over: it has records that stream '%s' in namespace "
                      "'%s' lacks here. %s. To give them up for all streams, add --accept-loss",
                      stream->name, stream->namespace_, remedy);
}

static int check_successors(struct search *self, const Railgun__CatalogStream *stream,
                            const struct uuid *id, const struct uploaded *saved)
{
    struct uuid first = relatives_first(id);
    int result = 0;
    for (size_t i = lost_folder_from(&self->folders, &first);
         result == 0 && i < self->folders.count && relatives_are(&self->folders.items[i].id, id);
         i++) {
        struct uploaded other = {0};
        if (!uuid_equal(&self->folders.items[i].id, id)) {
            result = read_uploaded(self, &self->folders.items[i], &other);
        }
        if (other.saved_us > saved->saved_us && other.end > saved->end) {
            result =
                refuse(stream, "A cluster that was restored from the store has added them. To keep "
                               "them, use `adminctl restore` in an empty cluster instead");
        }
    }
    return result;
}

static int check_stream(struct search *self, const struct census_stream *each)
{
    const Railgun__CatalogStream *stream = each->stream;
    struct uuid id;
    struct uploaded saved = {0};
    if (stream == NULL || uuid_from_bytes(bytes_of(stream->stream_id), &id) != 0) {
        return 0;
    }
    size_t at = lost_folder_from(&self->folders, &id);
    bool has_folder = at < self->folders.count && uuid_equal(&self->folders.items[at].id, &id);
    int result = has_folder ? read_uploaded(self, &self->folders.items[at], &saved) : 0;
    const Railgun__CatalogRepair *repair = stream->repair;
    bool is_repaired =
        repair != NULL && !span_equal(bytes_of(repair->sender_id), uuid_span(&saved.sender));
    bool is_given_up = is_repaired && !repair->with_store && repair->revision != 0;
    if (saved.end == 0 || is_given_up) {
        return result;
    }
    uint32_t node = find_node(&self->census, each);
    if (node != 0 && lacks_last(&self->census, node, each->log_group, &saved)) {
        return refuse(stream, "If these disks are old copies: stop all nodes, and run `adminctl "
                              "node restored DIR`, which names the next steps");
    }
    return is_repaired || node == 0 ? check_successors(self, stream, &id, &saved) : 0;
}

static int check_all(struct search *self)
{
    int result = lost_list_folders(self->census.ctl, &self->folders);
    if (result == 0 && self->folders.count != 0) {
        result = recents_read(self->census.ctl, &self->recents);
        result = result == 0 ? census_take(&self->census) : result;
    }
    for (size_t i = 0; result == 0 && i < self->census.count; i++) {
        result = check_stream(self, &self->census.streams[i]);
    }
    census_release(&self->census);
    recents_destroy(&self->recents);
    mem_free(self->folders.items);
    return result;
}

int left_behind_check(struct ctl *ctl)
{
    struct search self = {.census = {.ctl = ctl}};
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = census_ask_mode(&self.census);
    if (result != 0 || self.census.revision == 0) {
        return result;
    }
    result = store_ask(ctl, RAILGUN__CLUSTER__OP__STORE_KEY, "use this store", &answer);
    if (result == 0 && answer->store != NULL) {
        ProtobufCBinaryData key = answer->store->master_key;
        self.master_key = bytes_of(key);
        result = check_all(&self);
        OPENSSL_cleanse(key.data, key.len);
    }
    return result;
}
