/* elsewhere: finds the newest records of some keys in all partitions of a topic. A key can be in
 * several partitions, because the topic has grown, or because producers disagree about its place.
 * Each partition first says which keys it lacks. Usually that is all. The others are read. */
#include "frontd/stream/partitions/private.h"

#include "common/base/key_filter.h"
#include "common/wire/batch.h"

enum { PARTITIONS_AT_ONCE = 32, KEYS_AT_ONCE = 4096 };

void elsewhere_add(struct elsewhere *self, struct span key, uint32_t partition, uint64_t number)
{
    self->by_key = self->by_key != NULL ? self->by_key : hash_new();
    if (key.size == 0 || key.size > KEY_READ_SIZE_MAX || hash_get(self->by_key, key) != NULL) {
        return;
    }
    struct sought *sought = MEM_NEW(struct sought);
    *sought = (struct sought){key, partition, number};
    (void) hash_put(self->by_key, key, sought); /* the key is new */
    MEM_GROW(self->keys, self->count, self->capacity, 16);
    self->keys[self->count++] = sought;
}

static size_t parts_of(const struct elsewhere *self)
{
    return (self->count + KEYS_AT_ONCE - 1) / KEYS_AT_ONCE;
}

/* Ask the next partition about the next part of the keys. */
static void ask_next(struct elsewhere *self, struct job *job, const struct topic *topic)
{
    for (bool is_needed = false; !is_needed && self->next < parts_of(self) * self->partitions;
         self->next++) {
        char room[NAME_SIZE_MAX];
        LOCAL_BUF(body);
        uint32_t partition = (uint32_t) (self->next / parts_of(self));
        size_t first = self->next % parts_of(self) * KEYS_AT_ONCE;
        for (size_t i = first; i < min_u64(first + KEYS_AT_ONCE, self->count); i++) {
            pb_append_bytes(&body, READ__SOUGHT_KEYS, self->keys[i]->key);
            is_needed |= self->keys[i]->partition != partition;
        }
        if (is_needed) { /* a logd of 0.5.0 takes it for a Read at the end */
            job_ask(job, TAG_OF_KEYS | (uint32_t) self->next, 0, BODY(READ),
                    VIEW_WRITE(&body, read, .stream = topic_stream_name(topic, partition, room),
                               WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_LATEST),
                               .max_bytes = 1),
                    0);
        }
    }
}

void elsewhere_ask(struct elsewhere *self, struct job *job, const struct topic *topic)
{
    self->partitions = topic->count;
    for (unsigned i = 0; i < PARTITIONS_AT_ONCE; i++) {
        ask_next(self, job, topic);
    }
}

static void read_keys(const struct elsewhere *self, struct job *job, const struct topic *topic,
                      uint32_t question, struct span lacks)
{
    uint32_t partition = (uint32_t) (question / parts_of(self));
    size_t first = question % parts_of(self) * KEYS_AT_ONCE;
    for (size_t i = first; i < min_u64(first + KEYS_AT_ONCE, self->count); i++) {
        char room[NAME_SIZE_MAX];
        LOCAL_BUF(body);
        if (self->keys[i]->partition != partition &&
            (i - first >= lacks.size || lacks.data[i - first] == 0)) {
            job_ask(job, TAG_OF_KEY | partition, 0, BODY(READ),
                    VIEW_WRITE(&body, read, .stream = topic_stream_name(topic, partition, room),
                               .key = self->keys[i]->key, .last_per_key = true, .max_bytes = 1,
                               .takes_skips = true),
                    0);
        }
    }
}

bool elsewhere_take(struct elsewhere *self, struct job *job, const struct topic *topic,
                    uint32_t tag, const struct frame_view *answer, const struct slice *batch,
                    struct found *ret_found)
{
    struct read_ok_view page = read_ok_view(answer->body);
    struct span records = batch->bytes;
    struct batch_record record;
    if (job->error.size != 0 || topic->count < self->partitions) {
        return false;
    }
    if ((tag & TAG_OF_KEYS) != 0) {
        read_keys(self, job, topic, tag & ~TAG_OF_KEYS, page.lacks);
        ask_next(self, job, topic);
        return false;
    }
    if (batch_next(&records, &record) != 1) {
        return false;
    }
    *ret_found = (struct found){hash_get(self->by_key, record.key), tag & ~TAG_OF_KEY,
                                page.base_offset, page_first_time(&page), record.is_null};
    return ret_found->sought != NULL;
}

void elsewhere_release(struct elsewhere *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->keys[i]);
    }
    mem_free(self->keys);
    hash_destroy(&self->by_key);
    *self = (struct elsewhere){0};
}
