/* jet_config: JetStream's JSON, and how its settings map to specifications. No I/O. */
#ifndef COMMON_GATEWAYS_JET_CONFIG_H
#define COMMON_GATEWAYS_JET_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

#include "common/base/str.h"
#include "common/gateways/gateway_state.h"
#include "common/gateways/jet_object.h"
#include "common/gateways/jet_refusal.h"
#include "common/gateways/jet_settings.h"
#include "common/gateways/jet_time.h"

/* Read the settings that are kept in a specification. */
void jet_settings_read(struct jet_object *self, enum gateway_kind kind, struct span spec);
/* Has a client asked for `storage: memory`? Such a stream is stored like any other. */
bool jet_claims_memory(struct span spec);
/* Does a subject match both matchers? It may wrongly return true unless `#` is the last word. */
bool jet_matchers_overlap(struct span one, struct span other);
/* Append a specification in which one field has other bytes. */
void jet_spec_replace(struct buf *out, struct span spec, uint32_t number, struct span bytes);
/* Can a longer topic than this one be valid? If not, `>` at its end is the same as `*`. */
bool nats_has_room_for_word(size_t words, size_t size);
/* Append the matcher of keys for a subject with wildcards. Returns false if there is none. */
bool jet_matcher_append(struct buf *out, struct span subject);

/* Set a number in a valid JSON object. */
void jet_config_set(struct buf *json, const char *name, int64_t number);
/* Append the StreamSpec or GroupSpec for a client's settings. `old` is the specification that it
 * replaces, or empty. Return false, and append the reason, if the settings are refused. */
bool jet_stream_spec(struct buf *spec, struct span name, struct span json, struct span old,
                     struct buf *problem);
bool jet_group_spec(struct buf *spec, struct span name, struct span json, struct span old,
                    struct buf *problem);
/* The largest ack_wait_ms of a GroupSpec. It stands for a longer ack_wait, too. */
enum { JET_SPEC_WAIT_MS_MAX = 7 * 24 * 3600 * 1000 };
/* Unacknowledged messages of a consumer. The state of more might not fit a mirror or a backup. */
enum { JET_PENDING_MAX = 1000000 };
#define JET_DELAY_MS_MAX (UINT64_C(100) * 365 * 24 * 3600 * 1000)
/* Does this consumer need dead letters, if its stream removes what is acknowledged? */
bool jet_may_give_up(const struct jet_object *config);
/* Append them to a GroupSpec. */
void jet_dead_append(struct buf *spec, struct span queue);
#define DEAD_SUFFIX "-dead"
/* Append the GroupSpec `old` with another `pause_until`; empty: none. */
void jet_group_pause(struct buf *spec, struct span name, struct span old, struct span until);
/* Append the GroupSpec `old` with this JET_SETTING_UNTIL. */
void jet_group_until(struct buf *spec, struct span old, uint64_t until);
/* Append the settings of a stream or group as JSON. Native fields come before stored JSON. */
void jet_stream_config(struct buf *out, struct span name, struct span spec);
void jet_group_config(struct buf *out, struct span name, struct span spec);
/* Do the settings of both specifications mean the same? */
typedef void jet_config_fn(struct buf *out, struct span name, struct span spec);
bool jet_config_equal(jet_config_fn *show, struct span name, struct span spec, struct span other);
/* Are their subjects also written in the same way, so that an update would change nothing? */
bool jet_config_same(jet_config_fn *show, struct span name, struct span spec, struct span other);
/* The first setting that cannot change, and that differs between a normal form and a GroupSpec. */
struct jet_fixed {
    const char *name; /* NULL: there is none */
    enum jet_refusal refusal;
};
struct jet_fixed jet_fixed_setting(const struct jet_object *config, struct span name,
                                   struct span old);

/* A stream has an odd number of replicas, so an even number is rounded up. */
static inline uint64_t jet_real_replicas(uint64_t num_replicas)
{
    return num_replicas | 1;
}

/* What a publish must know about its stream. */
struct jet_traits {
    bool is_silent; /* no_ack */
    bool is_sealed;
    bool is_table;
    bool may_be_full; /* discard new with a limit */
    bool allows_rollup;
    bool allows_ttl;
    bool has_timers;
    bool refuses_full_subjects; /* discard_new_per_subject */
    bool has_markers;           /* by default, tombstones do not live for max_age_ms */
    uint64_t per_subject;
    uint64_t max_age_ms;
    uint64_t message_bytes_max; /* of headers and payload; 0: only max_payload applies */
};
struct jet_traits jet_traits_of(struct span spec);

#endif
