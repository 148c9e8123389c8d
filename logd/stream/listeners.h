/* listeners: what a stream calls when its log changes, and to ask about its groups. The modules
 * that answer stand above the stream, so the daemon passes their functions in (logd/callbacks.c).
 * append/append.h and consumers/groups.h describe them under the same names. */
#ifndef LOGD_STREAM_LISTENERS_H
#define LOGD_STREAM_LISTENERS_H

#include "common/store/journal.h"

struct groups;
struct stream;

struct stream_listeners {
    bool (*append_applied)(struct stream *stream, const struct journal_entry *entry);
    int (*append_now)(struct stream *stream, struct span batch);
    void (*append_follow)(struct stream *stream);
    void (*append_cut)(struct stream *stream, uint64_t from);
    void (*append_forget)(struct stream *stream);
    struct groups *(*groups_new)(struct stream *stream);
    void (*groups_destroy)(struct groups **self);
    int (*groups_apply)(struct groups *self, uint8_t kind, uint64_t index, struct span payload);
    void (*groups_before_trim)(struct groups *self);
    void (*groups_trim)(struct groups *self, uint64_t first_offset);
    void (*groups_cancel)(struct groups *self, int error);
    void (*groups_usable_again)(struct groups *self);
    void (*groups_lead)(struct groups *self);
    void (*groups_follow)(struct groups *self);
    void (*groups_cut)(struct groups *self, uint64_t from);
    size_t (*groups_settled_upto)(const struct groups *self, uint64_t *ret_offset);
    bool (*groups_matched_upto)(const struct groups *self, uint64_t *offset);
    bool (*groups_apply_filters)(struct groups *self, bool is_to_end);
    bool (*finished_remove)(struct groups *self);
    size_t (*groups_count)(const struct groups *self);
    void (*groups_append_counts)(const struct groups *self, uint64_t group_id, struct buf *item);
    void (*groups_append_freeze)(const struct groups *self, struct buf *item);
    void (*outputs_append_info)(const struct stream *stream, struct buf *info);
};

#endif
