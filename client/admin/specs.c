/* specs: see the header. Checks no limits: the server does. */
#include "client/admin/specs.h"

#include <string.h>

#include "client/base/to_wire.h"
#include "common/wire/table_spec.h"

/* Set a number: 0 leaves the field out, RG_ZERO sets it to 0. */
static void fill_big(uint64_t *to, protobuf_c_boolean *has, uint64_t value)
{
    *has = value != 0;
    *to = value == RG_ZERO ? 0 : value;
}

static void fill_small(uint32_t *to, protobuf_c_boolean *has, uint64_t value)
{
    uint64_t big = 0;
    fill_big(&big, has, value);
    /* a larger value becomes UINT32_MAX, which the server refuses, too */
    *to = big > UINT32_MAX ? UINT32_MAX : (uint32_t) big;
}

static void fill_choice(protobuf_c_boolean *to, protobuf_c_boolean *has, enum rg_choice choice)
{
    *has = choice != RG_CHOICE_UNSET;
    *to = choice == RG_YES;
}

void specs_fill_ensure(Railgun__Ensure *to, uint64_t version, enum rg_ensure_mode mode,
                       bool allow_data_loss)
{
    to->has_version = version != 0;
    to->version = version;
    to->has_mode = true;
    to->mode = (Railgun__Ensure__Mode) mode; /* both enums have the same numbers */
    to->has_allow_data_loss = allow_data_loss;
    to->allow_data_loss = allow_data_loss;
}

void specs_fill_stream(Railgun__StreamSpec *to, Railgun__DedupSpec *dedup,
                       const struct rg_stream_spec *spec)
{
    to->description = borrowed(spec->description);
    to->fence = borrowed(spec->fence);
    fill_big(&to->record_max_bytes, &to->has_record_max_bytes, spec->record_max_bytes);
    fill_big(&to->max_age_ms, &to->has_max_age_ms, spec->max_age_ms);
    fill_big(&to->max_bytes, &to->has_max_bytes, spec->max_bytes);
    fill_big(&to->max_records, &to->has_max_records, spec->max_records);
    fill_big(&to->delete_grace_ms, &to->has_delete_grace_ms, spec->delete_grace_ms);
    fill_choice(&to->retention_force, &to->has_retention_force, spec->retention_force);
    /* Our enums have a value for "unset". The protocol leaves out the field instead. */
    to->has_retention = spec->retention != RG_RETENTION_UNSET;
    to->retention = spec->retention == RG_RETENTION_ACKED ? RAILGUN__STREAM_SPEC__RETENTION__ACKED
                    : spec->retention == RG_RETENTION_INTEREST
                        ? RAILGUN__STREAM_SPEC__RETENTION__INTEREST
                        : RAILGUN__STREAM_SPEC__RETENTION__LIMITS;
    dedup->has_mode = spec->dedup != RG_DEDUP_UNSET;
    dedup->mode = spec->dedup == RG_DEDUP_AUTO ? RAILGUN__DEDUP_SPEC__MODE__DEDUP_AUTO
                  : spec->dedup > RG_DEDUP_OFF
                      ? (Railgun__DedupSpec__Mode) (spec->dedup - RG_DEDUP_OFF)
                      : RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
    fill_big(&dedup->window_ms, &dedup->has_window_ms, spec->dedup_window_ms);
    fill_big(&dedup->max_ids, &dedup->has_max_ids, spec->dedup_max_ids);
    fill_choice(&dedup->reject_duplicates, &dedup->has_reject_duplicates,
                spec->dedup_reject_duplicates);
    fill_choice(&dedup->shrink_when_full, &dedup->has_shrink_when_full,
                spec->dedup_shrink_when_full);
    fill_choice(&dedup->refresh, &dedup->has_refresh, spec->dedup_refresh);
    fill_choice(&dedup->forever, &dedup->has_forever, spec->dedup_forever);
    to->dedup = dedup;
}

void specs_fill_table(Railgun__StreamSpec *to, const struct rg_stream_keys *keys)
{
    fill_choice(&to->table, &to->has_table, keys->table);
    fill_choice(&to->refuse_when_full, &to->has_refuse_when_full, keys->refuse_when_full);
    fill_choice(&to->remove_acked, &to->has_remove_acked, keys->remove_acked);
    fill_big(&to->per_key, &to->has_per_key, keys->per_key);
    fill_big(&to->tombstone_ms, &to->has_tombstone_ms, keys->tombstone_ms);
    fill_big(&to->compact_after_ms, &to->has_compact_after_ms, keys->compact_after_ms);
    table_spec_complete(to);
}

static void fill_dlq(Railgun__DlqSpec *to, const struct rg_group_spec *spec)
{
    to->stream = borrowed(spec->dlq_stream);
    fill_small(&to->max_failed, &to->has_max_failed, spec->dlq_max_failed);
    fill_big(&to->max_distance, &to->has_max_distance, spec->dlq_max_distance);
    fill_big(&to->max_age_ms, &to->has_max_age_ms, spec->dlq_max_age_ms);
    to->has_on_error = spec->dlq_on_error != RG_DLQ_UNSET;
    to->on_error = spec->dlq_on_error == RG_DLQ_PARK ? RAILGUN__DLQ_SPEC__ON_ERROR__PARK
                                                     : RAILGUN__DLQ_SPEC__ON_ERROR__BLOCK;
    fill_small(&to->breaker_ratio_percent, &to->has_breaker_ratio_percent,
               spec->dlq_breaker_ratio_percent);
    fill_big(&to->breaker_window_ms, &to->has_breaker_window_ms, spec->dlq_breaker_window_ms);
    fill_small(&to->breaker_min, &to->has_breaker_min, spec->dlq_breaker_min);
}

void specs_fill_group(Railgun__GroupSpec *to, Railgun__DlqSpec *dlq,
                      const struct rg_group_spec *spec)
{
    to->description = borrowed(spec->description);
    fill_small(&to->max_in_flight, &to->has_max_in_flight, spec->max_in_flight);
    fill_small(&to->max_in_flight_member, &to->has_max_in_flight_member,
               spec->max_in_flight_member);
    fill_small(&to->max_holes, &to->has_max_holes, spec->max_holes);
    fill_small(&to->max_delayed, &to->has_max_delayed, spec->max_delayed);
    fill_big(&to->ack_wait_ms, &to->has_ack_wait_ms, spec->ack_wait_ms);
    fill_small(&to->backoff_jitter_percent, &to->has_backoff_jitter_percent,
               spec->backoff_jitter_percent);
    fill_big(&to->drain_timeout_ms, &to->has_drain_timeout_ms, spec->drain_timeout_ms);
    fill_big(&to->inactive_ttl_ms, &to->has_inactive_ttl_ms, spec->inactive_ttl_ms);
    to->n_backoff_ms = spec->backoff_ms != NULL ? spec->backoff_count : 0;
    /* casts away const */
    memcpy(&to->backoff_ms, &spec->backoff_ms, sizeof(to->backoff_ms));
    mode_fill(to, spec->group_mode);
    fill_dlq(dlq, spec);
    to->dlq = dlq;
}

void specs_fill_keys(Railgun__GroupSpec *to, const struct rg_group_keys *keys)
{
    to->filter = borrowed(keys->filter);
    to->labels = borrowed(keys->labels);
    fill_small(&to->max_waiting, &to->has_max_waiting, keys->max_waiting);
}

void specs_fill_crashes(Railgun__GroupSpec *to, const struct rg_group_crashes *crashes)
{
    to->has_on_crash = crashes->on_crash != RG_CRASH_UNSET;
    if (to->has_on_crash) {
        to->on_crash = (Railgun__GroupSpec__OnCrash) (crashes->on_crash - RG_CRASH_ISOLATE);
    }
    fill_big(&to->isolate_ms, &to->has_isolate_ms, crashes->isolate_ms);
}

void specs_fill_jobs(Railgun__GroupSpec *to, const struct rg_group_jobs *jobs)
{
    to->n_weights = jobs->weights != NULL ? jobs->weight_count : 0;
    /* casts away const */
    memcpy(&to->weights, &jobs->weights, sizeof(to->weights));
    bool is_implied = to->n_weights != 0 && jobs->priorities == RG_CHOICE_UNSET;
    fill_choice(&to->priorities, &to->has_priorities, is_implied ? RG_YES : jobs->priorities);
    fill_big(&to->rate, &to->has_rate, jobs->rate);
    fill_big(&to->rate_per_ms, &to->has_rate_per_ms, jobs->rate_per_ms);
}
