/* changes: makes the advisories about streams and consumers: created, updated, deleted, paused,
 * and a new or lost leader. It follows the catalogue and the logds, so it also sees what clients of
 * other protocols do. Owns a note of each pause and election that has not ended yet. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/clock.h"
#include "common/gateways/jet_cluster.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/session/spec_rights.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/to_logd.h"
#include "frontd/stream/watchers.h"

enum { LOOK_MS = 100, QUORUM_LOST_MS = 10000 };

struct election {
    uint64_t log_group;
    uint64_t since_ms;
    enum leaders_news news;
};

struct pause {
    uint64_t log_group;
    uint64_t group_id;
    uint64_t until_us;
    char name[];
};

struct changes {
    struct jetstream *shared;
    struct frontd *frontd;
    uint64_t started_us;
    struct hash64 *elections; /* by log group */
    struct hash64 *pauses;    /* by the group's ID */
    struct wheel_timer timer;
};

static struct jet_about about_of(const struct catalog_stream *stream, struct span group)
{
    return (struct jet_about){stream->namespace_, stream->name, .group = group};
}

/* Go on to the stream's first or next consumer. Returns false after the last. */
static bool about_next(const struct changes *self, struct jet_about *about)
{
    const struct catalog_group *group =
        catalog_next_group(self->frontd->catalog, about->namespace_, about->stream, about->group,
                           about->stream, span_of(""));
    about->group = group != NULL ? group->name : span_of("");
    return group != NULL;
}

static bool is_shown(const struct catalog_stream *stream)
{
    return stream != NULL && !stream->is_mirror && !spec_is_dead_of_queue(stream);
}

/* --- pauses --- */

static uint64_t pause_of(struct span spec)
{
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, spec);
    return jet_time_read(jet_text(&config, "pause_until"));
}

static void pause_announce(struct changes *self, struct jet_about about, uint64_t until_us)
{
    LOCAL_JSON(more);
    json_put_flag(&more, "paused", until_us > clock_real_us());
    jet_time_put(&more, "pause_until", until_us);
    jet_announce(self->shared, about, "PAUSE", "pause", &more);
}

static void pause_follow(struct changes *self, const struct catalog_event *event,
                         struct jet_about about)
{
    const struct catalog_group *group = event->group;
    uint64_t until_us = event->action != CATALOG_DELETED ? pause_of(group->spec) : 0;
    mem_free(hash64_remove(self->pauses, group->group_id));
    if (catalog_is_known(self->frontd->catalog) && until_us != pause_of(event->old_spec)) {
        pause_announce(self, about, until_us);
    }
    if (until_us > clock_real_us()) {
        struct pause *one = mem_new(sizeof(*one) + group->name.size + 1);
        *one = (struct pause){group->log_group, group->group_id, until_us};
        span_copy(one->name, group->name);
        (void) hash64_put(self->pauses, one->group_id, one); /* the key was removed */
        loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
    }
}

static void pause_end(struct changes *self, const struct pause *one)
{
    const struct catalog_stream *stream =
        catalog_find_log_group(self->frontd->catalog, one->log_group);
    if (stream != NULL) {
        pause_announce(self, about_of(stream, span_of(one->name)), one->until_us);
    }
    mem_free(hash64_remove(self->pauses, one->group_id));
}

/* --- leaders --- */

static void replicas_put(struct json_writer *out, const struct leaders *leaders,
                         const struct catalog_stream *stream, uint32_t leader)
{
    struct catalog_stream_view entry = catalog_stream_view(stream->message);
    JSON_ARRAY (out, "replicas") {
        VIEW_EACH (catalog_replica, replica,
                   entry.members.count != 0 ? entry.members : entry.founders) {
            bool is_current =
                leader != 0 && !leaders_is_behind(leaders, stream->log_group, replica.node);
            JSON_OBJECT (out, NULL) {
                jet_server_put(out, "name", replica.node);
                json_put_flag(out, "current", is_current);
                json_put_number(out, "active", 0);
            }
        }
    }
}

/* A stream's leader also leads its consumers. `leader` is a node; 0: there is none. Without a
 * `group`, it is announced for the stream and all of them. */
static void leader_announce(struct changes *self, const struct catalog_stream *stream,
                            struct span group, uint32_t leader)
{
    struct jet_about about = about_of(stream, group);
    LOCAL_JSON(more);
    if (!is_shown(stream) || !stream->is_replicated) {
        return;
    }
    about.witness = leader;
    if (leader != 0) {
        jet_server_put(&more, "leader", leader);
    }
    replicas_put(&more, self->frontd->leaders, stream, leader);
    do {
        jet_announce(self->shared, about, leader != 0 ? "LEADER_ELECTED" : "QUORUM_LOST",
                     leader != 0 ? "leader_elected" : "quorum_lost", &more);
    } while (group.size == 0 && about_next(self, &about));
}

/* nats-server elects a leader for each new consumer that it replicates. */
static void first_leader_announce(struct changes *self, const struct catalog_event *event)
{
    const struct upstream *logd = leaders_find(self->frontd->leaders, event->stream->log_group);
    LOCAL_OBJECT(config);
    jet_settings_read(&config, GATEWAY_GROUP, event->group->spec);
    uint64_t replicas = jet_number(&config, "num_replicas");
    bool inherits = config.count == 0 || jet_text(&config, "durable_name").size != 0 ||
                    stream_spec_view(event->stream->spec).retention != 0;
    bool comes_with_stream = hash64_get(self->elections, event->stream->log_group) != NULL;
    if (logd != NULL && !comes_with_stream && (replicas > 1 || (replicas == 0 && inherits))) {
        leader_announce(self, event->stream, event->group->name, to_logd_node(self->frontd, logd));
    }
}

/* Returns false while its outcome is open. A stream's first leader may come before its name. */
static bool election_look(struct changes *self, const struct election *election)
{
    const struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream =
        catalog_find_log_group(frontd->catalog, election->log_group);
    const struct upstream *logd = leaders_find(frontd->leaders, election->log_group);
    if (stream != NULL && logd != NULL) {
        if (election->news == LEADERS_ELECTED ||
            (election->news == LEADERS_FIRST && stream->created_us > self->started_us)) {
            leader_announce(self, stream, span_of(""), to_logd_node(frontd, logd));
        }
        return true;
    }
    bool is_late = loop_now_ms(frontd->loop) >= election->since_ms + QUORUM_LOST_MS;
    /* in a large cluster, a leader is also lost when the idle link to it is closed */
    if (is_late && !reach_is_partial(to_logd_reach(frontd->logd)) && stream != NULL) {
        leader_announce(self, stream, span_of(""), 0);
    }
    return is_late;
}

/* --- events --- */

static void on_leader(void *ud, uint64_t log_group, enum leaders_news news)
{
    struct changes *self = ud;
    struct election election = {log_group, loop_now_ms(self->frontd->loop), news};
    mem_free(hash64_remove(self->elections, log_group));
    if (!election_look(self, &election)) {
        (void) hash64_put(self->elections, log_group, mem_copy(&election, sizeof(election)));
        loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
    }
}

static void action_announce(struct changes *self, const struct catalog_event *event,
                            struct jet_about about)
{
    bool is_group = event->group != NULL;
    /* as in nats-server, a cluster does not announce the consumers of a deleted stream */
    if (event->is_with_stream && self->frontd->peers->node_count > 1) {
        return;
    }
    if (is_group && event->action == CATALOG_CREATED) {
        first_leader_announce(self, event);
    }
    if (!is_group || event->action != CATALOG_UPDATED) {
        jet_announce_action(self->shared, about, event->action);
    }
}

static void on_catalog(void *ud, const struct catalog_event *event)
{
    struct changes *self = ud;
    struct jet_about about =
        about_of(event->stream, event->group != NULL ? event->group->name : span_of(""));
    if (!is_shown(event->stream)) {
        return;
    }
    if (catalog_is_known(self->frontd->catalog)) {
        action_announce(self, event, about);
    }
    if (event->group != NULL) {
        pause_follow(self, event, about);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct changes *self = ud;
    uint64_t now_us = clock_real_us();
    HASH64_EACH (const struct election, election, self->elections) {
        if (election_look(self, election)) {
            mem_free(hash64_remove(self->elections, election->log_group));
        }
    }
    HASH64_EACH (const struct pause, one, self->pauses) {
        if (one->until_us <= now_us) {
            pause_end(self, one);
        }
    }
    if (hash64_count(self->elections) + hash64_count(self->pauses) != 0) {
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

static void on_end(void *ud)
{
    const struct changes *self = ud;
    catalog_follow(self->frontd->catalog, NULL, NULL);
    leaders_follow(self->frontd->leaders, NULL, NULL);
    watchers_follow_given_up(self->frontd->watchers, NULL, NULL);
}

void jet_changes_follow(struct jetstream *shared, struct owner *owner)
{
    struct changes *self = OWNER_NEW(owner, struct changes);
    self->shared = shared;
    self->frontd = shared->frontd;
    self->started_us = clock_real_us();
    self->elections = owner_hash64(owner, mem_free);
    self->pauses = owner_hash64(owner, mem_free);
    owner_timer(owner, &self->timer, on_timer, self);
    owner_on_end(owner, on_end, self);
    catalog_follow(self->frontd->catalog, on_catalog, self);
    leaders_follow(self->frontd->leaders, on_leader, self);
    watchers_follow_given_up(self->frontd->watchers, jet_advise_given_up, shared);
}
