/* jet_check: see the header. The first refusal counts. Must never refuse a stored consumer the
 * filter that it has. */
#include "common/gateways/jet_check.h"

#include <inttypes.h>

#include "common/base/topic.h"

#define WINDOW_MS_MAX (UINT64_C(30) * 24 * 3600 * 1000)

enum { DESCRIPTION_SIZE_MAX = 4096, REPLICAS_MAX = 5, WINDOW_MS = 120000 };
enum { COMPARED_BYTES_MAX = 16 << 20 };

static void refuse_if(struct jet_check *self, bool is_wrong, enum jet_refusal refusal,
                      const char *hint)
{
    if (is_wrong && self->refusal == JET_ACCEPTED) {
        self->refusal = refusal;
        buf_append_text(self->hint, hint);
    }
}

static bool is_other_name(struct span given, struct span name)
{
    return given.size != 0 && !span_equal(given, name);
}

/* Check each setting by itself, and read the normal form. */
static void check_values(struct jet_check *self, enum gateway_kind kind,
                         const struct jet_object *given, struct jet_object *ret_config)
{
    LOCAL_BUF(normal);
    LOCAL_BUF(problem);
    enum jet_validity validity = jet_settings_append(&normal, kind, self->json, &problem);
    const char *corrected = self->is_pedantic ? jet_settings_corrected(kind, given) : NULL;
    (void) jet_answer_read(ret_config, buf_span(&normal)); /* it is always valid */
    refuse_if(self, validity != JET_IS_VALID,
              validity == JET_IS_MALFORMED ? JET_BAD_JSON : JET_REFUSED, buf_text(&problem));
    refuse_if(self, jet_text(given, "description").size > DESCRIPTION_SIZE_MAX,
              kind == GATEWAY_STREAM ? JET_LONG_STREAM_DESCRIPTION : JET_LONG_DESCRIPTION,
              "the description has more than 4096 bytes");
    if (corrected != NULL) {
        bool is_limit = jet_setting_is_limit(kind, corrected);
        refuse_if(self, true, JET_PEDANTIC,
                  STR_FORMAT(128, "%s must %s: %s is too low", corrected,
                             is_limit ? "be set to -1" : "not be negative", corrected));
    }
}

void jet_check_stream(struct jet_check *self, struct jet_object *config)
{
    LOCAL_OBJECT(given);
    (void) jet_object_read(&given, self->json); /* check_values refuses it */
    self->is_pedantic = jet_flag(&given, "pedantic");
    refuse_if(self, span_begins_with(jet_json(&given, "num_replicas"), span_of("-")),
              JET_NEGATIVE_REPLICAS, "num_replicas is negative");
    check_values(self, GATEWAY_STREAM, &given, config);
    refuse_if(self, is_other_name(jet_text(config, "name"), self->name), JET_OTHER_STREAM,
              "the subject of the request names another stream");
    refuse_if(self, jet_number(config, "num_replicas") > REPLICAS_MAX, JET_TOO_MANY_REPLICAS,
              "a stream has at most 5 replicas");
    refuse_if(self, jet_ms(config, "duplicate_window") > WINDOW_MS_MAX, JET_REFUSED,
              "a duplicate_window above 30 days" JET_UNSUPPORTED);
    if (self->is_pedantic) {
        uint64_t age_ms = jet_ms(config, "max_age");
        refuse_if(self,
                  age_ms != 0 && age_ms < WINDOW_MS && jet_ms(config, "duplicate_window") == 0,
                  JET_PEDANTIC_WINDOW, "the default duplicate_window is longer than max_age");
        refuse_if(self,
                  jet_number(config, "subject_delete_marker_ttl") != 0 &&
                      !(jet_flag(config, "allow_msg_ttl") && jet_flag(config, "allow_rollup_hdrs")),
                  jet_flag(config, "allow_msg_ttl") ? JET_MARKER_NEEDS_ROLLUP
                                                    : JET_MARKER_NEEDS_TTL,
                  "subject_delete_marker_ttl needs allow_msg_ttl and allow_rollup_hdrs");
        refuse_if(self,
                  jet_flag(config, "allow_msg_schedules") && !jet_flag(config, "allow_rollup_hdrs"),
                  JET_SCHEDULES_NEED_ROLLUP, "allow_msg_schedules needs allow_rollup_hdrs");
    }
}

/* --- consumers --- */

/* Does `wide` match all subjects that `narrow` matches? */
static bool covers(struct span wide, struct span narrow)
{
    while (wide.size != 0 && narrow.size != 0) {
        struct span word = str_take(&wide, '.');
        struct span other = str_take(&narrow, '.');
        if (span_is(word, ">")) {
            return true;
        }
        if (span_is(other, ">") || !(span_is(word, "*") || span_equal(word, other))) {
            return false;
        }
    }
    return wide.size == narrow.size;
}

static bool has_wildcard(struct span subject)
{
    bool has = false;
    while (!has && subject.size != 0) {
        struct span word = str_take(&subject, '.');
        has = span_is(word, "*") || span_is(word, ">");
    }
    return has;
}

/* They are sorted. An overlap does no harm, so a very long list is compared only in part. */
static bool filters_overlap(const struct jet_texts *filters)
{
    uint64_t compared = 0;
    for (size_t i = 0; i < filters->count; i++) {
        struct span filter = filters->items[i];
        size_t rivals = has_wildcard(filter) ? filters->count : 0;
        if (i != 0 && span_equal(filter, filters->items[i - 1])) {
            return true;
        }
        for (size_t k = 0; k < rivals && compared < COMPARED_BYTES_MAX; k++) {
            compared += filter.size + filters->items[k].size;
            if (k != i && covers(filter, filters->items[k])) {
                return true;
            }
        }
    }
    return false;
}

static bool had_filters(const struct jet_check *self, struct span filters)
{
    LOCAL_BUF(json);
    LOCAL_OBJECT(old);
    jet_group_config(&json, self->name, self->old);
    return jet_answer_read(&old, buf_span(&json)) &&
           span_equal(jet_json(&old, "filter_subjects"), filters);
}

static void check_subjects(struct jet_check *self, const struct jet_object *config)
{
    struct span to = jet_text(config, "deliver_subject");
    struct span list = jet_json(config, "filter_subjects");
    /* Earlier releases have accepted overlaps. Stored consumers keep theirs, and so do ordered
     * consumers and watchers, which a program creates at each start. */
    bool is_reader = jet_text(config, "durable_name").size == 0 &&
                     span_is(jet_text(config, "ack_policy"), "none");
    LOCAL_TEXTS(filters);
    (void) jet_texts_read(&filters, list, false); /* it is in normal form */
    jet_texts_sort(&filters);
    refuse_if(self, topic_check(to) != NULL,
              has_wildcard(to) ? JET_DELIVERS_TO_WILDCARD : JET_BAD_DELIVER_SUBJECT,
              "deliver_subject is invalid");
    refuse_if(self, filters.count != 0 && jet_text(config, "filter_subject").size != 0,
              JET_TWO_FILTERS, "filter_subject and filter_subjects exclude each other");
    refuse_if(self, filters.count != 0 && filters.items[0].size == 0, JET_EMPTY_FILTER,
              "one of filter_subjects is empty");
    refuse_if(self, !is_reader && filters_overlap(&filters) && !had_filters(self, list),
              JET_FILTERS_OVERLAP, "filter_subjects overlap: one of them includes another");
}

/* What does not fit the policy, in the words of nats-server; or NULL. */
static const char *start_problem(const struct jet_object *config, struct span policy)
{
    bool has_sequence = jet_number(config, "opt_start_seq") != 0;
    if (span_is(policy, "by_start_time")) {
        return jet_time_read(jet_text(config, "opt_start_time")) == 0 ? "time is not set"
               : has_sequence                                         ? "start sequence is also set"
                                                                      : NULL;
    }
    if (has_sequence != span_is(policy, "by_start_sequence")) {
        return has_sequence ? "sequence is also set" : "sequence is not set";
    }
    return jet_is_unused(jet_json(config, "opt_start_time")) ? NULL : "time is also set";
}

static void check_start(struct jet_check *self, const struct jet_object *config, struct span policy)
{
    const char *problem = start_problem(config, policy);
    LOCAL_BUF(hint);
    if (problem == NULL) {
        return;
    }
    for (size_t i = 0; i < policy.size; i++) {
        buf_append_byte(&hint, policy.data[i] == '_' ? ' ' : policy.data[i]);
    }
    buf_printf(&hint, ", but optional start %s: ", problem);
    buf_append_text(&hint, "deliver_policy does not fit opt_start_seq and opt_start_time");
    refuse_if(self, true, JET_BAD_START, buf_text(&hint));
}

static void check_delivery(struct jet_check *self, const struct jet_object *config)
{
    struct span policy = jet_text(config, "deliver_policy");
    struct span sampling = jet_text(config, "sample_freq");
    uint64_t percent = 0;
    bool has_rate = jet_number(config, "rate_limit_bps") != 0;
    check_start(self, config, policy);
    refuse_if(self,
              sampling.size != 0 &&
                  (str_to_u64(str_take(&sampling, '%'), &percent) != 0 || sampling.size != 0),
              JET_BAD_SAMPLING, "sample_freq is no percentage");
    refuse_if(self, has_rate && jet_text(config, "deliver_subject").size == 0, JET_PULL_WITH_RATE,
              "rate_limit_bps is only for push consumers");
}

/* Each of a stream's consumer_limits is also the default of its consumers. */
static void apply_limit(struct jet_check *self, const struct jet_object *given, const char *name,
                        enum jet_refusal refusal, struct buf *out)
{
    LOCAL_OBJECT(limits);
    (void) jet_object_read(&limits, self->limits); /* it is in normal form */
    uint64_t limit = jet_number(&limits, name);
    bool is_given = jet_number(given, name) != 0 || span_is(jet_json(given, name), "-1");
    LOCAL_BUF(shown);
    if (refusal == JET_TOO_LONG_INACTIVE) {
        jet_duration_append(&shown, jet_ms(&limits, name));
    } else {
        buf_printf(&shown, "%" PRIu64, limit);
    }
    refuse_if(
        self, limit != 0 && jet_number(given, name) > limit, refusal,
        STR_FORMAT(128, "%s: %s exceeds the stream's consumer_limits", buf_text(&shown), name));
    refuse_if(self, limit != 0 && !is_given && self->is_pedantic, JET_PEDANTIC,
              STR_FORMAT(160,
                         "%s must be set if it's configured in stream limits: "
                         "the stream's consumer_limits would set %s",
                         name, name));
    if (!is_given && jet_json(&limits, name).size != 0 && self->refusal == JET_ACCEPTED) {
        jet_config_set(out, name, limit != 0 ? (int64_t) limit : -1);
    }
}

void jet_check_group(struct jet_check *self, struct buf *out)
{
    LOCAL_OBJECT(given);
    LOCAL_OBJECT(config);
    (void) jet_object_read(&given, self->json); /* check_values refuses it */
    struct span backoff = jet_json(&given, "backoff");
    uint64_t first_ns = jet_backoff_first_ns(backoff);
    refuse_if(self, backoff.size != 0 && memchr(backoff.data, '-', backoff.size) != NULL,
              JET_NEGATIVE_BACKOFF, "backoff has a negative duration");
    check_values(self, GATEWAY_GROUP, &given, &config);
    refuse_if(self,
              self->is_pedantic && first_ns != 0 && first_ns != jet_number(&config, "ack_wait"),
              JET_PEDANTIC_BACKOFF, "ack_wait differs from the first duration of backoff");
    buf_append(out, self->json);
    apply_limit(self, &given, "max_ack_pending", JET_TOO_MANY_PENDING, out);
    apply_limit(self, &given, "inactive_threshold", JET_TOO_LONG_INACTIVE, out);
    check_subjects(self, &config);
    check_delivery(self, &config);
    struct jet_fixed fixed =
        self->is_update ? jet_fixed_setting(&config, self->name, self->old) : (struct jet_fixed){0};
    if (fixed.name != NULL) {
        refuse_if(self, true, fixed.refusal, STR_FORMAT(64, "%s cannot be updated", fixed.name));
    }
}
