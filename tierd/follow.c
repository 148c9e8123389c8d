/* follow: see the header. */
#include "tierd/follow.h"

#include "common/daemon/envelope.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/tier.view.h"

enum { ASK_MS_MAX = 5000, AGAIN_MS = 1000 };

struct follow {
    struct loop *loop;
    struct bus *bus;
    struct serve *serve;
    struct bus_peer *raftd;
    struct wheel_timer again;
    uint64_t request;
    uint64_t changed_us; /* of the settings in use */
    bool is_known;
};

static void use(struct follow *self, struct span message)
{
    struct store_settings_view settings;
    struct store_address_view store;
    struct credentials credentials;
    struct cache_settings cache;
    int error = store_settings_view_read(message, &settings);
    if (error == 0 && self->is_known && settings.changed_us == self->changed_us) {
        return;
    }
    if (error != 0 || serve_read_address(settings.store, &store, &credentials, &cache) != 0) {
        log_error("the address of the object store cannot be read", "%s",
                  "remedy=\"run the same version of all daemons\"");
        return;
    }
    char *text = mem_text(store.address.data, store.address.size);
    if (settings.cache_key.size == sizeof(cache.key)) {
        memcpy(cache.key, settings.cache_key.data, sizeof(cache.key));
    } else { /* without a key, anybody could forge what the cache has */
        cache.address[0] = '\0';
    }
    serve_set_store(self->serve, text, &credentials, &cache);
    credentials_clear(&credentials);
    explicit_bzero(&cache, sizeof(cache));
    mem_free(text);
    self->is_known = true;
    self->changed_us = settings.changed_us;
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct follow *self = ud;
    self->request = 0;
    LOCAL_SECRET(settings);
    if (outcome == BUS_OK && reply->status == 0 && envelope_take(reply->meta, &settings)) {
        use(self, buf_span(&settings));
    } else {
        loop_timer_start(self->loop, &self->again, AGAIN_MS);
    }
    serve_await_settings(self->serve, false);
}

void follow_ask(struct follow *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_STORE};
    struct bus_link *link = bus_peer_link(self->raftd);
    wheel_cancel(loop_wheel(self->loop), &self->again);
    bus_request_cancel(self->bus, self->request);
    bool is_asked =
        link != NULL && bus_request(link, &out, ASK_MS_MAX, on_answer, self, &self->request) == 0;
    if (link != NULL && !is_asked) { /* without a session, the next one asks */
        loop_timer_start(self->loop, &self->again, AGAIN_MS);
    }
    serve_await_settings(self->serve, is_asked);
}

static void on_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    follow_ask(ud);
}

void follow_on_up(struct follow *self, struct bus_link *link)
{
    if (link == bus_peer_link(self->raftd)) {
        follow_ask(self);
    }
}

struct follow *follow_new(struct owner *owner, struct loop *loop, struct bus *bus,
                          struct serve *serve)
{
    struct follow *self = OWNER_NEW(owner, struct follow);
    self->loop = loop;
    self->bus = bus;
    self->serve = serve;
    owner_timer(owner, &self->again, on_again, self);
    self->raftd = bus_connect(bus, "raftd-0");
    return self;
}
