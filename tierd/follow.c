/* follow: see the header. */
#include "tierd/follow.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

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

int follow_read_address(struct span message, struct span *ret_address,
                        struct credentials *ret_credentials, struct cache_settings *ret_cache)
{
    struct span cache = {0};
    struct span password = {0};
    struct span access_key = {0};
    struct span secret_key = {0};
    struct span session_token = {0};
    struct credentials *found = ret_credentials;
    *ret_address = (struct span){0};
    *found = (struct credentials){0};
    *ret_cache = (struct cache_settings){0};
    int error = PB_READ(message, PB_TO(STORE_ADDRESS__ADDRESS, ret_address),
                        PB_TO(STORE_ADDRESS__ACCESS_KEY, &access_key),
                        PB_TO(STORE_ADDRESS__SECRET_KEY, &secret_key),
                        PB_TO(STORE_ADDRESS__SESSION_TOKEN, &session_token),
                        PB_TO(STORE_ADDRESS__CACHE, &cache),
                        PB_TO(STORE_ADDRESS__CACHE_PASSWORD, &password));
    if (error != 0 || str_copy(found->access_key, sizeof(found->access_key), access_key) != 0 ||
        str_copy(found->secret_key, sizeof(found->secret_key), secret_key) != 0 ||
        str_copy(found->session_token, sizeof(found->session_token), session_token) != 0 ||
        str_copy(ret_cache->address, sizeof(ret_cache->address), cache) != 0 ||
        str_copy(ret_cache->password, sizeof(ret_cache->password), password) != 0) {
        return ERR_BAD_REQUEST;
    }
    return 0;
}

static void use(struct follow *self, struct span settings)
{
    struct span address = {0};
    struct credentials credentials;
    struct cache_settings cache;
    uint64_t changed_us = 0;
    struct span store = {0};
    struct span key = {0};
    int error =
        PB_READ(settings, PB_TO(STORE_SETTINGS__CHANGED_US, &changed_us),
                PB_TO(STORE_SETTINGS__STORE, &store), PB_TO(STORE_SETTINGS__CACHE_KEY, &key));
    if (error == 0 && self->is_known && changed_us == self->changed_us) {
        return;
    }
    if (error != 0 || follow_read_address(store, &address, &credentials, &cache) != 0) {
        log_error("the address of the object store cannot be read", "%s",
                  "remedy=\"run the same version of all daemons\"");
        return;
    }
    char *text = mem_text(address.data, address.size);
    if (key.size == sizeof(cache.key)) {
        memcpy(cache.key, key.data, sizeof(cache.key));
    } else { /* an older raftd sends no key: do not use a cache that anybody could forge */
        cache.address[0] = '\0';
    }
    serve_set_store(self->serve, text, &credentials, &cache);
    credentials_clear(&credentials);
    explicit_bzero(&cache, sizeof(cache));
    mem_free(text);
    self->is_known = true;
    self->changed_us = changed_us;
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct follow *self = ud;
    self->request = 0;
    if (outcome == BUS_OK && reply->status == 0) {
        use(self, reply->meta);
    } else {
        loop_timer_start(self->loop, &self->again, AGAIN_MS);
    }
}

static void ask(struct follow *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_STORE};
    struct bus_link *link = bus_peer_link(self->raftd);
    wheel_cancel(loop_wheel(self->loop), &self->again);
    bus_request_cancel(self->bus, self->request);
    /* without a session, the next one asks */
    if (link != NULL && bus_request(link, &out, ASK_MS_MAX, on_answer, self, &self->request) != 0) {
        loop_timer_start(self->loop, &self->again, AGAIN_MS);
    }
}

static void on_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    ask(ud);
}

void follow_on_up(struct follow *self, struct bus_link *link)
{
    if (link == bus_peer_link(self->raftd)) {
        ask(self);
    }
}

void follow_on_change(struct follow *self)
{
    ask(self);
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
