/* fake: the shared state and the clock of the fake. */
#include "tests/unit/frontd/topics/responses/fake_private.h"

#include <check.h>
#include <stdio.h>

#include "common/base/mem.h"
#include "frontd/catalog/peers.h"
#include "tests/lib/test.h"

struct world world;
struct fake fake;

static void node_start(unsigned index)
{
    struct node *node = &world.nodes[index];
    struct frontd *frontd = &node->frontd;
    *frontd = (struct frontd){0};
    (void) snprintf(node->name, sizeof(node->name), "frontd-%u", index);
    node->bus.node = index;
    node->neighbours.node = index;
    node->routers.node = index;
    frontd->settings = &world.settings;
    static struct peers no_peers;
    frontd->peers = &no_peers;
    frontd->loop = &world.loop;
    frontd->bus = &node->bus;
    frontd->name = node->name;
    frontd->counters.errors = &node->errors;
    frontd->requests = request_pool_new();
    frontd->neighbours = &node->neighbours;
    frontd->routers = &node->routers;
    frontd->topics_owner = owner_new(frontd->loop);
    frontd->responses = responses_new(frontd->topics_owner, frontd);
    node->is_up = true;
}

static void node_stop(unsigned index)
{
    struct frontd *frontd = &world.nodes[index].frontd;
    owner_destroy(&frontd->topics_owner);
    request_pool_destroy(&frontd->requests);
    buf_release(&frontd->scratch);
    world.nodes[index].is_up = false;
}

void fake_start(void)
{
    fake = (struct fake){0};
    fake_loop_begin(&world.loop, 1000);
    world.settings.requests_max = 1000;
    world.settings.open_requests_max = 10000;
    world.settings.outbound_bytes_max = 8 << 20;
    world.settings.request_timeout_ms = 10000;
    list_init(&world.clients);
    list_init(&world.events);
    list_init(&world.queue);
    list_init(&world.given);
    list_init(&world.claims);
    list_init(&world.lookups);
    fake.entities = UINT32_MAX;
    for (unsigned i = 0; i < NODES; i++) {
        node_start(i);
    }
}

static void given_message_free(struct given_message *message)
{
    list_remove(&message->of_all);
    buf_release(&message->address);
    buf_release(&message->payload);
    mem_free(message);
}

void fake_stop(void)
{
    LIST_FOREACH (&world.clients, node) {
        client_close(LIST_ENTRY(node, struct client, of_all));
    }
    fake_settle();
    LIST_FOREACH (&world.clients, node) {
        struct client *client = LIST_ENTRY(node, struct client, of_all);
        for (size_t i = 0; i < client->sent_count; i++) {
            buf_release(&client->sent[i].body);
        }
        mem_free(client->sent);
        mem_free(client);
    }
    while (fake_names_step()) {
    }
    fake_settle();
    LIST_FOREACH (&world.given, node) {
        given_message_free(LIST_ENTRY(node, struct given_message, of_all));
    }
    for (unsigned i = 0; i < NODES; i++) {
        if (world.nodes[i].is_up) {
            ck_assert_uint_eq(world.nodes[i].frontd.scratch.size, 0);
            node_stop(i);
        }
    }
    ck_assert(list_is_empty(&world.claims));
    ck_assert_uint_eq(wheel_next_due_ms(world.loop.wheel), UINT64_MAX);
    wheel_destroy(&world.loop.wheel);
    ck_assert_ptr_null(world.info);
    buf_release(&world.info_meta);
}

struct frontd *fake_frontd(unsigned node)
{
    return &world.nodes[node].frontd;
}

void fake_set_open_max(uint64_t max)
{
    world.settings.open_requests_max = max;
}

void fake_kill(unsigned dead, bool again)
{
    LIST_FOREACH (&world.clients, node) {
        struct client *client = LIST_ENTRY(node, struct client, of_all);
        if (client->node == dead) {
            client_close(client);
        }
    }
    world.nodes[dead].is_up = false;
    LIST_FOREACH (&world.events, node) {
        struct event *event = LIST_ENTRY(node, struct event, of_all);
        if (event->from != dead && event->to != dead) {
            continue;
        }
        if (event->request != NULL) {
            ask_over(event->request, BUS_UNKNOWN, NULL);
        }
        event_free(event);
    }
    LIST_FOREACH (&world.claims, node) {
        struct claim *claim = LIST_ENTRY(node, struct claim, of_all);
        /* names of a dead frontd are released when its sessions end */
        ck_assert_uint_ne(claim->node, dead);
    }
    lookups_forget(dead);
    for (unsigned i = 0; i < NODES; i++) {
        if (world.nodes[i].is_up) {
            responses_neighbour_lost(world.nodes[i].frontd.responses, dead);
        }
    }
    node_stop(dead);
    if (again) {
        node_start(dead);
    }
}

/* --- the loop --- */

void fake_defer_run(void)
{
    fake_loop_turn(&world.loop);
}

bool fake_is_deferred(void)
{
    return world.loop.deferred.count != 0;
}

void fake_pass(uint64_t ms)
{
    fake_loop_pass(&world.loop, ms);
}

void fake_advance(uint64_t ms)
{
    fake_pass(ms);
    fake_settle();
}

void fake_settle(void)
{
    do {
        fake_defer_run();
        fake_bus_run();
    } while (world.loop.deferred.count != 0);
}

void test_begin(void)
{
    fake_start();
}

void test_end(void)
{
    fake_stop();
}
