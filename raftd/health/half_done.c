/* half_done: see the header. Must not report a command that has only just begun. */
#include "raftd/health/half_done.h"

#include "common/gateways/kafka_topic.h"
#include "raftd/spec/jobs.h"
#include "raftd/spec/mirror.h"

enum { HALF_DONE_MS = 30000 };

/* A source of Kafka or NATS counts as frozen whenever it is idle. */
void half_done_check_frozen_source(struct decision *self, const struct catalog_stream *mirror,
                                   const struct catalog_stream *copy)
{
    struct span from = span_of(spec_text(&mirror->spec, SPEC_STREAM_MIRROR_FROM));
    if (span_begins_with(from, span_of("railgun://")) &&
        decision_lasted_ms(self, HEALTH_WAIT_PROMOTE, mirror->log_group) >= HALF_DONE_MS) {
        reasons_add(self->reasons, about(REASON_PROMOTE_OPEN, 0),
                    "copies such as %s are not promoted, and their source is frozen: neither site "
                    "takes records",
                    copy->key);
    }
}

void half_done_check_freeze(struct decision *self, const struct catalog_stream *stream)
{
    if (stream->spec.numbers[SPEC_STREAM_FROZEN] == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING &&
        decision_lasted_ms(self, HEALTH_WAIT_FREEZE, stream->log_group) >= HALF_DONE_MS) {
        reasons_add_stream(self->reasons, about(REASON_FREEZE_OPEN, 0),
                           "half frozen: publishers go on, but consumers get nothing", stream->key);
    }
}

/* Has only one of the two been promoted, a while ago? Frozen streams are on their way back to being
 * copies. `first` may be NULL. */
static bool is_half_promoted(struct decision *self, const struct catalog_stream *first,
                             const struct catalog_stream *stream)
{
    return first != NULL && first->deleted_us == 0 &&
           spec_is_copied(&first->spec) != spec_is_copied(&stream->spec) &&
           !spec_is_frozen(&first->spec) && !spec_is_frozen(&stream->spec) &&
           decision_lasted_ms(self, HEALTH_WAIT_PROMOTE, first->log_group) >= HALF_DONE_MS;
}

static void check_promotion_of_timers(struct decision *self, const struct catalog_stream *table)
{
    LOCAL_BUF(key);
    name_join(&key, catalog_stream_namespace(table), spec_timers_of(&table->spec));
    if (is_half_promoted(self, catalog_find_stream(self->input->catalog, buf_span(&key)), table)) {
        reasons_add(self->reasons, about(REASON_PROMOTE_OPEN, 0),
                    "of %s and its table of timers, only one is promoted: no timer fires",
                    buf_text(&key));
    }
}

/* Streams may be promoted one by one, but the partitions of a topic belong together, and so do a
 * stream and its timers. */
void half_done_check_promotion(struct decision *self, const struct catalog_stream *stream)
{
    struct span topic;
    const struct catalog_stream *first = kafka_partition_of(span_of(stream->key), &topic) != 0
                                             ? catalog_find_stream(self->input->catalog, topic)
                                             : NULL;
    if (spec_timers_of(&stream->spec).size != 0) {
        check_promotion_of_timers(self, stream);
    } else if (is_half_promoted(self, first, stream)) {
        reasons_add(self->reasons, about(REASON_PROMOTE_OPEN, 0),
                    "only some partitions of %s are promoted: the others take no records",
                    first->key);
    }
}

void half_done_check_hold(struct decision *self)
{
    static const char TAKE_OVER[] =
        "if this is the real cluster: adminctl store take-over --yes. To "
        "go on without the store: adminctl cluster resume";
    static const struct {
        const char *text;
        const char *remedy;
    } causes[] = {
        [HOLD_RECOVERY] = {"after a recovery: it takes only local clients", NULL},
        [HOLD_OLD_COPY] = {"because its disks are an old copy: it takes only local clients",
                           "run adminctl stream repair --all; check users, tokens and fences; "
                           "then: adminctl cluster resume, or with a store: adminctl store "
                           "take-over --yes"},
        [HOLD_RESTORE] = {"after a restore: the restored users cannot log in", TAKE_OVER},
        [HOLD_REPLACED] = {"because another cluster uses its store", TAKE_OVER},
    };
    const struct cluster_mode *mode = catalog_mode(self->input->catalog);
    if (mode->is_on_hold) {
        struct reason reason = {.kind = REASON_ON_HOLD, .remedy = causes[mode->hold_cause].remedy};
        reasons_add(self->reasons, reason,
                    "the cluster is on hold %s. Nothing expires; timers, pushes and mirrors wait",
                    causes[mode->hold_cause].text);
    }
}

void half_done_check_awaits(struct decision *self, const struct catalog_stream *stream)
{
    static const char AFTER_FILES[] = "restore the streams that adminctl stream info lists under "
                                      "awaits. To go on without more: adminctl cluster resume";
    static const char AFTER_PROMOTION[] =
        "freeze their streams, save the last records, and delete them. To fire the timers at both "
        "sites: adminctl cluster resume";
    if (stream->spec.numbers[SPEC_STREAM_AWAITS] == 0) {
        return;
    }
    bool is_table = spec_timers_of(&stream->spec).size != 0;
    reasons_add_stream(
        self->reasons,
        (struct reason){.kind = REASON_ON_HOLD, .remedy = is_table ? AFTER_PROMOTION : AFTER_FILES},
        is_table ? "on hold, because a mirror's copy was promoted: no timer fires"
                 : "on hold after a restore from files: nothing expires, and dead letters wait",
        stream->key);
}

static bool is_restoring(const struct catalog_stream *stream)
{
    return stream->deleted_us == 0 && stream->spec.numbers[SPEC_STREAM_RESTORING] != 0;
}

/* A restore fills one stream after the other, so it goes on while any of them changes. */
void half_done_check_restores(struct decision *self)
{
    uint64_t sum = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self->input->catalog) {
        if (is_restoring(stream)) {
            struct stream_state state;
            reports_stream(self->reports, stream, &state);
            const uint64_t sizes[] = {state.bytes, state.uploaded_bytes, stream->group_count};
            sum += hash_bytes(span_make(sizes, sizeof(sizes)), stream->log_group);
        }
    }
    if (sum == 0 || decision_lasted_ms(self, HEALTH_WAIT_RESTORE, sum) < HALF_DONE_MS) {
        return;
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self->input->catalog) {
        if (is_restoring(stream)) {
            reasons_add_stream(self->reasons, about(REASON_RESTORE_OPEN, 0),
                               "closed by a restore that does not go on", stream->key);
        }
    }
}
