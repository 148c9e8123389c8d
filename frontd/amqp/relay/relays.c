/* relays: see the header. Owns a post for each relay's stream in the catalogue. Must never run a
 * relay in a mirror's copy, nor while it is on hold. */
#include "frontd/amqp/relay/relays.h"

#include "common/base/bytes.h"
#include "common/gateways/amqp_names.h"

#include "frontd/amqp/relay/private.h"
#include "frontd/session/removal.h"

enum { LOOK_MS = 100, REOPEN_MS = 500, SWEEP_AGAIN_MS = 1000 };

struct relays {
    struct relay_shared shared;
    struct hash64 *posts;    /* by log group */
    uint64_t revision;       /* of the last search */
    uint64_t sweep_again_ms; /* even at the same revision; 0: never */
    struct wheel_timer timer;
};

static void post_free(void *ud)
{
    struct relay_post *post = ud;
    retries_release(&post->retries);
    mem_free(post);
}

static void post_look(struct relays *self, struct relay_post *post)
{
    const struct frontd *frontd = self->shared.frontd;
    const struct catalog_stream *stream = catalog_find_log_group(frontd->catalog, post->log_group);
    bool is_wanted = stream != NULL && !frontd->is_draining && !removal_is_known(frontd->removal) &&
                     !catalog_mode(frontd->catalog)->is_on_hold &&
                     stream_spec_view(stream->spec).awaits.size == 0;
    if (post->relay != NULL) {
        relay_look(post->relay, is_wanted);
    } else if (stream == NULL) {
        post_free(hash64_remove(self->posts, post->log_group));
    } else if (is_wanted && loop_now_ms(frontd->loop) >= post->opens_ms) {
        struct stream_spec_view spec = stream_spec_view(stream->spec);
        /* Consume would create a missing group, with the wrong settings. */
        if (spec.frozen == 0 && spec.copy_of.size == 0 &&
            catalog_find_group(frontd->catalog, stream, span_of(AMQP_RELAY_GROUP)) != NULL) {
            post->opens_ms = loop_now_ms(frontd->loop) + REOPEN_MS;
            relay_open(post, stream);
        }
    }
}

static void sweep(const struct relays *self, const struct catalog_exchange *exchange)
{
    const struct catalog_stream *stream = catalog_find_stream(
        self->shared.frontd->catalog, exchange->namespace_, span_of(AMQP_RELAY_STREAM));
    struct relay_post *post = stream != NULL ? hash64_get(self->posts, stream->log_group) : NULL;
    if (post != NULL && relay_is_active(post->relay)) {
        relay_delete_exchange(post->relay, exchange->name);
    }
}

static void search(struct relays *self, const struct catalog *catalog, uint64_t now_ms)
{
    struct amqp_routes *routes = self->shared.routing->routes;
    WALK_EACH (const struct catalog_stream, stream, amqp_routes_walk_relays, routes) {
        if (hash64_get(self->posts, stream->log_group) == NULL) {
            struct relay_post *post = MEM_NEW(struct relay_post);
            *post = (struct relay_post){.shared = &self->shared, .log_group = stream->log_group};
            retries_init(&post->retries);
            (void) hash64_put(self->posts, post->log_group, post); /* the key is new */
        }
    }
    self->revision = catalog_revision(catalog);
    self->sweep_again_ms = 0;
    WALK_EACH (const struct catalog_exchange, exchange, amqp_routes_walk_unused, routes) {
        sweep(self, exchange);
        self->sweep_again_ms = now_ms + SWEEP_AGAIN_MS;
    }
}

static void relays_look(struct wheel_timer *timer, void *ud)
{
    struct relays *self = ud;
    const struct frontd *frontd = self->shared.frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    uint64_t revision = catalog_is_known(frontd->catalog) ? catalog_revision(frontd->catalog) : 0;
    bool is_due = self->sweep_again_ms != 0 && now_ms >= self->sweep_again_ms;
    loop_timer_start(frontd->loop, timer, LOOK_MS);
    if (revision != 0 && (revision != self->revision || is_due)) {
        search(self, frontd->catalog, now_ms);
    }
    HASH64_EACH (struct relay_post, post, self->posts) {
        post_look(self, post);
    }
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct relays *self = ud;
    uint64_t waiting = 0;
    HASH64_EACH (const struct relay_post, post, self->posts) {
        if (relay_is_active(post->relay)) {
            waiting += hash64_count(post->retries.waiting) + hash64_count(post->retries.unrouted);
        }
    }
    metrics_put(out, "railgun_amqp_relay_waiting", waiting,
                "Dead letters and delayed messages that wait for a queue, or for a route.");
}

void amqp_relays_start(struct frontd *frontd, struct owner *owner,
                       const struct amqp_routing *routing)
{
    struct relays *self = OWNER_NEW(owner, struct relays);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->shared = (struct relay_shared){
        .frontd = frontd,
        .routing = routing,
        .relayed =
            metrics_counter(metrics, "railgun_amqp_relayed_total",
                            "Dead letters and delayed messages that have reached their queues."),
        .dropped =
            metrics_counter(metrics, "railgun_amqp_relay_dropped_total",
                            "Dead letters and delayed messages without a route, or in a cycle."),
    };
    self->posts = owner_hash64(owner, post_free);
    metrics_source(metrics, put_metrics, self);
    owner_timer(owner, &self->timer, relays_look, self);
    loop_timer_start(frontd->loop, &self->timer, LOOK_MS);
}

uint64_t amqp_relay_number(struct span stream_id)
{
    return stream_id.size == sizeof(struct uuid) ? bytes_get_u64(stream_id.data + 8) | 1 : 0;
}
