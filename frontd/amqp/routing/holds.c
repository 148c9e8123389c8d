/* holds: see the header. Owns the list of the clients that wait for the end of a hold. */
#include "frontd/amqp/routing/holds.h"

#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"
#include "common/wire/hold.h"

enum { HOLD_LOOK_MS = 200 };

struct amqp_holds {
    struct frontd *frontd;
    struct list held;
    struct wheel_timer hold_look;
};

/* Each publish to an exchange passes here, so the relay is looked up once for each revision. */
static bool is_on_hold(const struct catalog *catalog, struct amqp_hold_waiter *waiter)
{
    uint64_t revision = catalog_revision(catalog);
    if (revision == 0 || revision != waiter->free_revision) {
        const struct catalog_stream *relay =
            session_stream(waiter->client->session, span_of(AMQP_RELAY_STREAM));
        if (relay != NULL && stream_spec_view(relay->spec).awaits.size != 0) {
            return true;
        }
        waiter->free_revision = revision;
    }
    return cluster_hold_stops_routing(catalog_mode(catalog));
}

static void wake_held(struct wheel_timer *timer, void *ud)
{
    struct amqp_holds *self = ud;
    (void) timer;
    LIST_POP_EACH (struct amqp_hold_waiter, waiter, &self->held, link) {
        gateway_wake(waiter->client);
    }
}

bool amqp_holds_may_route(struct amqp_holds *self, uint64_t mark, struct amqp_hold_waiter *waiter)
{
    if (!barrier_has_passed(self->frontd->barrier, mark, &waiter->client->session->waiter)) {
        return false;
    }
    if (!is_on_hold(self->frontd->catalog, waiter)) {
        return true;
    }
    list_move_back(&self->held, &waiter->link);
    if (!wheel_timer_is_running(&self->hold_look)) {
        loop_timer_start(self->frontd->loop, &self->hold_look, HOLD_LOOK_MS);
    }
    return false;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct frontd *frontd = ud;
    metrics_put(out, "railgun_amqp_route_checks_total", barrier_question_count(frontd->barrier),
                "Questions to the catalogue's leader whether the routes here are current.");
}

struct amqp_holds *amqp_holds_new(struct frontd *frontd, struct owner *owner)
{
    struct amqp_holds *self = OWNER_NEW(owner, struct amqp_holds);
    self->frontd = frontd;
    metrics_source(daemon_metrics(frontd->context), put_metrics, frontd);
    list_init(&self->held);
    owner_timer(owner, &self->hold_look, wake_held, self);
    return self;
}
