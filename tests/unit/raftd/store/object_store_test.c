/* object_store: its settings can always be read again, but not by every daemon. */
#include "raftd/store/object_store.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/daemon/envelope.h"
#include "common/run/loop.h"
#include "common/wire/bus.pb-c.h"
#include "tests/lib/test.h"

struct site {
    struct loop *loop;
    struct bus *bus;
    const char *data_dir;
    struct object_store *store;
};

static void on_session(void *ud, struct bus_link *link)
{
    (void) ud;
    (void) link;
}

static void on_request(void *ud, struct bus_link *link, struct bus_message *message)
{
    object_store_give(((struct site *) ud)->store, link, message);
}

static void site_begin(struct site *self)
{
    const struct bus_options options = {.run_dir = test_folder(), .name = "raftd-0"};
    const struct bus_handlers handlers = {on_session, on_session, on_request, .ud = self};
    *self = (struct site){.loop = loop_new(), .data_dir = test_folder()};
    ck_assert_int_eq(bus_open(&options, self->loop, &handlers, &self->bus), 0);
    ck_assert_int_eq(object_store_open(self->bus, self->data_dir, &self->store), 0);
}

static void site_end(struct site *self)
{
    object_store_close(&self->store);
    bus_close(&self->bus);
    loop_destroy(&self->loop);
}

/* The test of a cache takes a while. */
TEST_WITH(site, a_cache_is_refused_if_the_store_was_unset_meanwhile)
{
    Railgun__StoreAddress store = RAILGUN__STORE_ADDRESS__INIT;
    Railgun__StoreAddress cache = RAILGUN__STORE_ADDRESS__INIT;
    const struct span no_key = {0};
    store.address = (char[]){"dir:/store"};
    cache.cache = (char[]){"redis://cache"};
    ck_assert_int_eq(object_store_set(site->store, &store, no_key), 0);
    ck_assert_int_eq(object_store_set(site->store, NULL, no_key), 0);
    ck_assert_int_eq(object_store_set(site->store, &cache, no_key), ERR_NOT_FOUND);
    object_store_close(&site->store);
    ck_assert_int_eq(object_store_open(site->bus, site->data_dir, &site->store), 0);
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    ck_assert(outcome == BUS_OK && reply->status == 0);
    buf_append(ud, reply->meta);
}

static void expect_envelope(struct site *site, const char *name, struct span secret)
{
    const struct bus_options options = {.run_dir = bus_run_dir(site->bus), .name = name};
    const struct bus_handlers handlers = {.on_up = on_session, .on_down = on_session};
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_STORE};
    struct bus *bus = NULL;
    LOCAL_BUF(answer);
    LOCAL_BUF(content);
    ck_assert_int_eq(bus_open(&options, site->loop, &handlers, &bus), 0);
    const struct bus_peer *raftd = bus_connect(bus, "raftd-0");
    while (bus_peer_link(raftd) == NULL) {
        loop_turn(site->loop);
    }
    ck_assert_int_eq(bus_request(bus_peer_link(raftd), &out, 60000, on_answer, &answer, NULL), 0);
    while (answer.size == 0) {
        loop_turn(site->loop);
    }
    ck_assert_ptr_null(memmem(answer.data, answer.size, secret.data, secret.size));
    ck_assert_int_eq(envelope_open(buf_span(&answer), &content), 0);
    ck_assert_ptr_nonnull(memmem(content.data, content.size, secret.data, secret.size));
    bus_close(&bus);
}

TEST_WITH(site, the_name_of_a_daemon_gets_only_encrypted_secrets)
{
    Railgun__StoreAddress store = RAILGUN__STORE_ADDRESS__INIT;
    store.address = (char[]){"s3://store"};
    store.secret_key = (char[]){"the secret of the store"};
    ck_assert_int_eq(setenv("RAILGUN_ISOLATED", "true", 1), 0);
    ck_assert_int_eq(object_store_set(site->store, &store, (struct span){0}), 0);
    ck_assert_int_eq(bus_bind(site->bus), 0);
    expect_envelope(site, "tierd-0", span_of(store.secret_key));
    expect_envelope(site, "logd-0", object_store_master_key(site->store));
}
