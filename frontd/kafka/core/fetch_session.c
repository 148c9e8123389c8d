/* fetch_session: lets the requests and replies of a consumer with many partitions name only those
 * that have changed. Owns client->fetch_session, so a session ends with its connection. A client that
 * gets no session, or loses it, lists all partitions. Must never leave out records or an error. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"
#include "common/base/name.h"
#include "common/base/rand.h"

enum {
    PARTITIONS_MIN = 64,   /* fewer are cheap to list */
    ENTRIES_MAX = 1 << 17, /* of all sessions */
};

struct entry {
    struct list link;
    int64_t index;
    int64_t client_epoch;
    int64_t offset;
    int64_t bytes_max;
    struct kafka_shown shown;
    bool is_shown; /* the client has these offsets, and no error */
    size_t topic_size;
    uint8_t topic[];
};

struct fetch_session {
    int64_t id;
    int64_t next_epoch;
    bool has_ids;
    struct list entries;
    struct hash64 *by_key; /* see kafka_partition_key */
};

static void entry_free(struct kafka_client *client, struct entry *entry)
{
    if (entry != NULL) {
        list_remove(&entry->link);
        client->kafka->session_entries--;
        mem_free(entry);
    }
}

void kafka_fetch_session_free(struct kafka_client *client)
{
    struct fetch_session *self = client->fetch_session;
    if (self != NULL) {
        HASH64_EACH (struct entry, entry, self->by_key) {
            entry_free(client, entry);
        }
        hash64_destroy(&self->by_key);
        MEM_FREE(client->fetch_session);
    }
}

/* --- the request --- */

/* Returns false if the session has no room for these partitions. */
static bool take_positions(struct kafka_client *client, const struct kafka_partitions *partitions)
{
    struct fetch_session *self = client->fetch_session;
    for (size_t i = 0; i < partitions->count; i++) {
        const struct kafka_partition *each = &partitions->all[i];
        uint64_t key = kafka_partition_key(each);
        struct entry *entry = hash64_get(self->by_key, key);
        if (entry == NULL) {
            if (client->kafka->session_entries == ENTRIES_MAX || each->topic.size == 0 ||
                each->topic.size > NAME_SIZE_MAX) {
                return false;
            }
            entry = mem_new(sizeof(*entry) + each->topic.size);
            entry->index = each->index;
            entry->topic_size = each->topic.size;
            memcpy(entry->topic, each->topic.data, each->topic.size);
            list_push_back(&self->entries, &entry->link);
            (void) hash64_put(self->by_key, key, entry); /* the key is new */
            client->kafka->session_entries++;
        }
        entry->client_epoch = each->client_epoch;
        entry->offset = each->offset;
        entry->bytes_max = each->bytes_max;
        entry->is_shown = false;
    }
    return true;
}

static void read_forgotten(struct kafka_client *client, struct kafka_in *in)
{
    struct fetch_session *self = client->fetch_session;
    struct kafka_partition gone = {0};
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (int64_t count = 0; topics > 0 && !in->is_bad; topics--) {
        KAFKA_READ(in, {.kind = self->has_ids ? KAFKA_UUID : KAFKA_STRING, .to_bytes = &gone.topic},
                   GET(ARRAY, &count));
        for (; count > 0 && !in->is_bad; count--) {
            KAFKA_READ(in, GET(I32, &gone.index));
            entry_free(client, hash64_remove(self->by_key, kafka_partition_key(&gone)));
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
}

static void list_all(struct kafka_call *call, struct kafka_partitions *partitions)
{
    struct fetch_session *self = open_call_of(call)->client->fetch_session;
    struct span topic = {0};
    mem_free(partitions->all);
    partitions->count = 0;
    partitions->capacity = hash64_count(self->by_key);
    partitions->all = MEM_NEW_ARRAY(partitions->capacity, struct kafka_partition);
    kafka_call_count(call, partitions->capacity * sizeof(*partitions->all));
    LIST_EACH (const struct entry, entry, &self->entries, link) {
        struct span own = span_make(entry->topic, entry->topic_size);
        topic = span_equal(own, topic) ? topic : own; /* so the reply names it once */
        INVARIANT(partitions->count < partitions->capacity);
        partitions->all[partitions->count++] =
            (struct kafka_partition){.topic = topic,
                                     .index = entry->index,
                                     .client_epoch = entry->client_epoch,
                                     .offset = entry->offset,
                                     .client_offset = entry->offset,
                                     .bytes_max = entry->bytes_max,
                                     .first_offset = -1,
                                     .end_offset = -1};
    }
}

static void begin_session(struct kafka_client *client, struct fetch *fetch)
{
    struct fetch_session *self = client->fetch_session = MEM_NEW(struct fetch_session);
    *self = (struct fetch_session){.id = (int64_t) (entropy_u64() % INT32_MAX) + 1,
                                   .next_epoch = 1,
                                   .has_ids = fetch->partitions.has_ids,
                                   .by_key = hash64_new()};
    list_init(&self->entries);
    if (take_positions(client, &fetch->partitions)) {
        fetch->session_id = self->id;
    } else {
        kafka_fetch_session_free(client);
    }
}

enum kafka_error fetch_session_read(struct kafka_call *call, int64_t id, int64_t epoch)
{
    struct fetch *fetch = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    struct fetch_session *self = client->fetch_session;
    if (epoch <= 0) {
        kafka_fetch_session_free(client);
        if (epoch == 0 && client->login == LOGIN_ASKED &&
            fetch->partitions.count >= PARTITIONS_MIN &&
            client->kafka->session_entries + fetch->partitions.count <= ENTRIES_MAX) {
            begin_session(client, fetch);
        }
        return KAFKA_OK;
    }
    if (self == NULL || self->id != id || self->has_ids != fetch->partitions.has_ids) {
        return KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    }
    if (epoch != self->next_epoch) {
        return KAFKA_INVALID_FETCH_SESSION_EPOCH;
    }
    if (!take_positions(client, &fetch->partitions)) {
        kafka_fetch_session_free(client);
        return KAFKA_FETCH_SESSION_ID_NOT_FOUND;
    }
    read_forgotten(client, &call->in);
    list_all(call, &fetch->partitions);
    self->next_epoch = epoch % INT32_MAX + 1;
    fetch->session_id = id;
    fetch->takes_turns = true; /* the client has given no order */
    return KAFKA_OK;
}

/* --- the reply --- */

bool fetch_session_shows(const struct kafka_call *call, const struct kafka_partition *partition)
{
    const struct fetch *fetch = call->state;
    if (fetch->session_id == 0) {
        return true;
    }
    struct entry *entry = hash64_get(open_call_of(call)->client->fetch_session->by_key,
                                     kafka_partition_key(partition));
    bool is_known =
        entry->is_shown && memcmp(&entry->shown, &partition->shown, sizeof(entry->shown)) == 0;
    entry->shown = partition->shown;
    entry->is_shown = partition->error == KAFKA_OK;
    return !is_known || partition->error != KAFKA_OK || partition->page.size != 0;
}
