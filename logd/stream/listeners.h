/* listeners: what a stream calls when its log changes, and to ask about its groups. The modules
 * that answer stand above the stream, so the daemon passes their functions in (logd/callbacks.c).
 * The headers of those modules describe them under the same names. */
#ifndef LOGD_STREAM_LISTENERS_H
#define LOGD_STREAM_LISTENERS_H

#include "common/store/journal.h"
#include "common/wire/batch.h"

struct groups;
struct offset_set;
struct stored;
struct stream;
struct uuid;

/* A page for a Kafka client, with the offsets from `first` to before `end`. */
struct fetch_answer {
    uint64_t fetcher; /* as in Read */
    uint64_t first;
    uint64_t end;
    uint64_t ticket;
    struct span meta;
    const struct slice *batch;
};

/* What waits in a queue. */
struct queue_load {
    uint64_t messages;
    uint64_t bytes;   /* of their bodies */
    uint64_t letters; /* its dead letters that wait in AMQP's relay */
    uint64_t letter_bytes;
    bool may_fall; /* soon, and without a consumer's help; so these numbers must refuse nothing */
};

/* What a room above the stream is told, on every replica. Any member may be NULL. */
struct stream_events {
    void (*applied)(struct stream *stream, const struct stored *batch,
                    struct batch_measure measure);
    /* The entry with this index has removed or trimmed so many records. */
    void (*removed)(struct stream *stream, uint64_t index, uint64_t count);
    /* After a repair, offsets may get other records. */
    void (*configured)(struct stream *stream, bool is_repaired);
    void (*closed)(struct stream *stream); /* it may still be undeleted */
    void (*follow)(struct stream *stream);
    void (*cut)(struct stream *stream, uint64_t from);
    /* Free everything. Requests end with this error, or without an answer if it is 0. */
    void (*release)(struct stream *stream, int error);
};

/* STREAM_TELL(logd, cut, stream, from) tells all rooms, in their order. */
#define STREAM_TELL(logd, event, ...)                                                              \
    for (const struct stream_events *const *room = (logd)->listeners->rooms; *room != NULL;        \
         room++)                                                                                   \
    (*room)->event != NULL ? (*room)->event(__VA_ARGS__) : (void) 0

struct stream_listeners {
    const struct stream_events *const *rooms; /* ends with NULL */
    void (*readers_wake_key)(struct stream *stream, struct span key, uint64_t offset);
    void (*readers_wake_watchers)(struct stream *stream, uint64_t offset);
    bool (*append_applied)(struct stream *stream, const struct journal_entry *entry);
    int (*append_now)(struct stream *stream, struct span batch);
    void (*append_follow)(struct stream *stream);
    void (*append_cut)(struct stream *stream, uint64_t from);
    void (*append_forget)(struct stream *stream);
    struct groups *(*groups_new)(struct stream *stream);
    void (*groups_destroy)(struct groups **self);
    int (*groups_apply)(struct groups *self, uint8_t kind, uint64_t index, struct span payload);
    void (*groups_before_trim)(struct groups *self, uint64_t first_offset);
    void (*groups_tell_outdated)(struct groups *self, uint64_t first_offset);
    void (*groups_trim)(struct groups *self, uint64_t first_offset, bool is_purge);
    void (*groups_tell_withdrawn)(struct groups *self, const struct offset_set *offsets);
    void (*groups_lose_tombstone)(struct groups *self, uint64_t offset);
    void (*groups_cancel)(struct groups *self, int error);
    void (*groups_usable_again)(struct groups *self);
    void (*groups_lead)(struct groups *self);
    void (*groups_follow)(struct groups *self);
    void (*groups_cut)(struct groups *self, uint64_t from);
    size_t (*groups_settled_upto)(const struct groups *self, uint64_t *ret_offset);
    bool (*groups_matched_upto)(const struct groups *self, uint64_t *offset);
    bool (*groups_processed_upto)(const struct groups *self, uint64_t *offset);
    bool (*groups_apply_filters)(struct groups *self, bool is_to_end);
    bool (*fetches_take)(struct stream *stream, const struct fetch_answer *answer);
    bool (*finished_remove)(struct groups *self);
    struct queue_load (*queue_load)(struct groups *self, bool counts_bytes);
    int (*queue_end_error)(struct groups *self);
    size_t (*groups_count)(const struct groups *self);
    void (*groups_append_counts)(struct groups *self, uint64_t group_id, bool with_details,
                                 struct buf *item);
    void (*groups_append_freeze)(const struct groups *self, struct buf *item);
    uint64_t (*groups_settings_sum)(const struct groups *self);
    void (*outputs_append_info)(const struct stream *stream, struct buf *info);
    bool (*outputs_find_target)(struct stream *stream, struct span name, uint64_t *log_group,
                                struct uuid *ret_id);
    const char *(*outputs_why_waiting)(const struct stream *stream);
    uint64_t (*eraser_newest)(const struct stream *stream);
    bool (*timers_add)(struct stream *stream, const struct batch_record *record, uint64_t offset);
    void (*timers_forget)(struct stream *stream);
};

#endif
