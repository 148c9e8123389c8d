/* callbacks: see the header. */
#include "logd/callbacks.h"

#include "logd/append/append.h"
#include "logd/catalog/client.h"
#include "logd/consumers/bypassed.h"
#include "logd/consumers/fetches.h"
#include "logd/consumers/finished.h"
#include "logd/consumers/groups.h"
#include "logd/consumers/queue.h"
#include "logd/erase/eraser.h"
#include "logd/keys/key_events.h"
#include "logd/readers/reader_events.h"
#include "logd/readers/readers.h"
#include "logd/txn/outputs.h"
#include "logd/stream/body.h"
#include "logd/timers/timers.h"
#include "logd/txn/txn.h"
#include "logd/stream/repeats.h"

static const struct logd_callbacks CALLBACKS = {
    .dispatch = logd_dispatch,
    .answered = repeats_close,
    .became_ready = logd_became_ready,
    .adopt_cluster = logd_adopt_cluster,
    .expire_group = catalog_client_expire_group,
    .load_copy = recovery_load_copy,
};

static struct groups *groups_with_txns(struct stream *stream)
{
    return groups_new(stream, &TXN_LISTENERS);
}

static const struct stream_events *const ROOMS[] = {&KEY_EVENTS, &READER_EVENTS, &TIMER_EVENTS,
                                                    NULL};

static const struct stream_listeners LISTENERS = {
    .rooms = ROOMS,
    .readers_wake_key = readers_wake_key,
    .readers_wake_watchers = readers_wake_watchers,
    .append_applied = append_applied,
    .append_now = append_now,
    .append_follow = append_follow,
    .append_cut = append_cut,
    .append_forget = append_forget,
    .groups_new = groups_with_txns,
    .groups_destroy = groups_destroy,
    .groups_apply = groups_apply,
    .groups_before_trim = groups_before_trim,
    .groups_tell_outdated = groups_tell_outdated,
    .groups_trim = groups_trim,
    .groups_tell_withdrawn = groups_tell_withdrawn,
    .groups_lose_tombstone = groups_lose_tombstone,
    .groups_cancel = groups_cancel,
    .groups_usable_again = groups_usable_again,
    .groups_lead = groups_lead,
    .groups_follow = groups_follow,
    .groups_cut = groups_cut,
    .groups_settled_upto = groups_settled_upto,
    .groups_matched_upto = groups_matched_upto,
    .groups_processed_upto = groups_processed_upto,
    .groups_apply_filters = groups_apply_filters,
    .fetches_take = fetches_take,
    .finished_remove = finished_remove,
    .queue_load = queue_load,
    .queue_end_error = queue_end_error,
    .groups_count = groups_count,
    .groups_append_counts = groups_append_counts,
    .groups_append_freeze = groups_append_freeze,
    .groups_settings_sum = groups_settings_sum,
    .outputs_append_info = outputs_append_info,
    .outputs_find_target = outputs_find_target,
    .eraser_newest = eraser_newest,
    .outputs_why_waiting = outputs_why_waiting,
    .timers_add = timers_add,
    .timers_forget = timers_forget,
};

void callbacks_set(struct logd *logd)
{
    logd->callbacks = &CALLBACKS;
    logd->listeners = &LISTENERS;
}
