/* labels: see the header. Owns nothing. */
#include "frontd/session/labels.h"

#include "common/base/err.h"
#include "common/base/label.h"
#include "common/daemon/freshness.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

/* The most that labels can have with the gateways' state in them. It bounds the comparisons. */
enum { TEXT_SIZE_MAX = SPEC_STREAM_LABELS_LIMIT + SPEC_STREAM_GATEWAY_LIMIT + 64 };

struct change {
    struct ensure_view ensure;
    struct span spec;
    struct gateway_state wanted;
    struct gateway_state stored;
    uint64_t stored_version; /* 0: the request has the whole object, which is new or a copy */
};

static struct change change_of(const struct session *session, struct span body)
{
    struct change self = {.ensure = ensure_view(body)};
    enum gateway_kind kind =
        self.ensure.kind == RAILGUN__KIND__KIND_GROUP ? GATEWAY_GROUP : GATEWAY_STREAM;
    const struct catalog_stream *stream = session_stream(session, self.ensure.name);
    const struct catalog_group *group =
        kind == GATEWAY_GROUP
            ? catalog_find_group(session->frontd->catalog, stream, self.ensure.group)
            : NULL;
    self.spec = kind == GATEWAY_GROUP ? self.ensure.group_spec : self.ensure.stream;
    self.wanted = gateway_state_of(kind, self.spec);
    self.stored.kind = kind;
    if (kind == GATEWAY_STREAM && stream != NULL && stream_spec_view(self.spec).copy_of.size == 0) {
        self.stored = gateway_state_of(kind, stream->spec);
        self.stored_version = stream->version;
    } else if (group != NULL && !group_spec_view(self.spec).copied) {
        self.stored = gateway_state_of(kind, group->spec);
        self.stored_version = group->version;
    }
    return self;
}

/* --- what a user may give --- */

static bool adds_existing_partitions(const struct session *session, const struct change *change)
{
    char room[NAME_SIZE_MAX];
    uint32_t at = change->stored.partitions != 0 ? change->stored.partitions : 1;
    bool adds = at < change->wanted.partitions;
    for (; adds && at < change->wanted.partitions; at++) {
        struct span name = kafka_partition_name(change->ensure.name, at, room);
        adds = session_stream(session, name) != NULL ||
               (session->plan != NULL && hash_get(session->plan->streams, name) != NULL);
    }
    return adds;
}

/* Take what only repeats the gateways' state out of the request. Returns the field that the request
 * would change although it must not, or NULL. */
static const char *limit_to_user(const struct session *session, struct change *change)
{
    struct gateway_state *wanted = &change->wanted;
    struct gateway_state own = {
        .kind = wanted->kind, .labels = wanted->labels, .has_labels = wanted->has_labels};
    struct gateway_state allowed = change->stored;
    if (adds_existing_partitions(session, change)) {
        own.has_partitions = true;
        own.partitions = allowed.partitions = wanted->partitions;
    }
    const char *field = gateway_state_difference(wanted, &allowed);
    if (change->ensure.mode == RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY) {
        return NULL;
    }
    if (field == NULL) {
        *wanted = own;
    } else if (change->ensure.mode == RAILGUN__ENSURE__MODE__MODE_WARN &&
               change->ensure.version > change->stored_version) {
        change->ensure.version = change->stored_version;
    }
    /* Without a higher version, raftd changes nothing, and lists the difference. */
    return change->ensure.version > change->stored_version ? field : NULL;
}

/* Returns 0, or an error with its reason in `problem`. */
static int check_user(const struct session *session, struct change *change, struct buf *problem)
{
    if (change->wanted.is_in_labels && change->wanted.labels.size > TEXT_SIZE_MAX) {
        buf_printf(problem, "labels: has %zu bytes; the maximum is %u", change->wanted.labels.size,
                   SPEC_STREAM_LABELS_LIMIT);
        return ERR_BAD_CONFIG;
    }
    const char *field = gateway_state_invalid_field(&change->wanted);
    int error = field != NULL ? ERR_BAD_CONFIG : ERR_IMMUTABLE;
    bool acts_as_gateway =
        (session->who.verbs & ACCESS_OPERATE) != 0 && change->ensure.has_unchanged_since;
    if (field == NULL && change->stored_version != 0 && !acts_as_gateway) {
        field = limit_to_user(session, change);
    }
    if (field == NULL) {
        return 0;
    }
    buf_printf(problem,
               "%s: only Kafka and NATS clients change this field, and the labels kafka.* or "
               "nats.* that stand for it",
               field);
    if (strcmp(field, "partitions") == 0) {
        buf_append_text(problem,
                        "; you can raise it with `adminctl stream set NAME --partitions N`");
    }
    return error;
}

/* --- the request for raftd --- */

int labels_fit_ensure(struct session *session, const struct frame_view *view, struct buf *body)
{
    const struct frontd *frontd = session->frontd;
    struct change change = change_of(session, buf_span(body));
    if (!gateway_state_is_given(&change.wanted)) {
        return 0;
    }
    if (!catalog_is_known(frontd->catalog) || freshness_is_stuck(frontd->freshness)) {
        return frame_refuse(session, view, ERR_NO_QUORUM,
                            "this node does not have the current catalogue");
    }
    LOCAL_BUF(problem);
    bool is_gateway = session->has_marked_corrs;
    int error = is_gateway ? 0 : check_user(session, &change, &problem);
    if (error != 0) {
        return frame_refuse(session, view, error, buf_text(&problem));
    }
    LOCAL_SECRET(spec);
    gateway_state_write(&change.wanted, change.spec, &spec);
    if (change.wanted.kind == GATEWAY_GROUP) {
        change.ensure.group_spec = buf_span(&spec);
    } else {
        change.ensure.stream = buf_span(&spec);
    }
    LOCAL_SECRET(fitted);
    buf_set(body, ensure_view_write(&fitted, &change.ensure));
    return 0;
}

struct span labels_fit_new_group(struct span spec, struct buf *room)
{
    struct gateway_state state = gateway_state_of(GATEWAY_GROUP, spec);
    if (!gateway_state_is_given(&state)) {
        return spec;
    }
    state.kept_while_delayed = label_of(state.settings, JET_SETTING_CONFIG).size != 0;
    state.has_kept_while_delayed = state.kept_while_delayed;
    return gateway_state_write(&state, spec, room);
}
