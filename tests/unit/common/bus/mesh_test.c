/* bus: what a relay does when a daemon of its node does not read. */
#include "common/bus/mesh.h"

#include "common/bus/private.h"

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

enum { NODE = 1, WINDOW = 32, FRAMES = 100 };

/* Daemons of one node. The slow one has its own loop, and stands still unless that is run. */
struct site {
    const char *run_dir;
    struct bus_identity identity;
    struct loop *loop;
    struct loop *slow_loop;
    struct side relay;
    struct side slow;
    struct side quick;
};

static void join(struct site *self, struct side *side, struct loop *loop, const char *name)
{
    static const struct mesh_member members[] = {{NODE, 0}, {NODE + 1, 1}};
    side_open(side, loop, self->run_dir, name, &(struct bus_options){.window_messages = WINDOW});
    ck_assert_int_eq(bus_set_identity(side->bus, &self->identity), 0);
    bus_set_members(side->bus, members, 2);
    bus_set_leaves(side->bus, 2);
}

static struct mesh_address address_of(const struct side *side)
{
    return (struct mesh_address){NODE, side->bus->mesh->daemon, side->bus->epoch};
}

static bool knows(const struct side *side, const struct side *other)
{
    struct mesh_address address = address_of(other);
    return mesh_map_epoch(&side->bus->mesh->map, NODE, address.daemon) == address.epoch;
}

static bool slow_is_in(void *ud)
{
    struct site *self = ud;
    run_for(self->slow_loop, 1);
    return knows(&self->slow, &self->slow) &&
           (self->quick.bus == NULL || knows(&self->slow, &self->quick));
}

static bool quick_is_in(void *ud)
{
    struct site *self = ud;
    return knows(&self->quick, &self->quick);
}

/* Returns how many of these frames the relay has passed on. */
static uint64_t pass_on(struct site *self, const struct side *to, unsigned count)
{
    struct bus *bus = self->relay.bus;
    const struct mesh_address from = address_of(&self->relay);
    uint64_t before = bus_mesh_stats_read(bus).frames;
    struct buf head = {0};
    mesh_frame_begin(&head, &from, 0);
    mesh_frame_add(&head, &(struct mesh_entry){.to = address_of(to), .session = 1});
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(mesh_relay_frame(bus->mesh->relay, (struct mesh_port){0, from.daemon},
                                          buf_span(&head), &(struct slice){0},
                                          loop_now_ms(self->loop)),
                         0);
    }
    buf_release(&head);
    return bus_mesh_stats_read(bus).frames - before;
}

TEST(a_relay_drops_frames_for_a_daemon_that_does_not_read_and_keeps_its_session)
{
    struct site site = {.run_dir = test_folder(),
                        .identity = {.node = NODE},
                        .loop = loop_new(),
                        .slow_loop = loop_new()};
    join(&site, &site.relay, site.loop, "routerd-0");
    ck_assert_int_eq(bus_bind(site.relay.bus), 0);
    join(&site, &site.slow, site.slow_loop, "frontd-0");
    run_until(site.loop, slow_is_in, &site);

    uint64_t passed = pass_on(&site, &site.slow, FRAMES);
    ck_assert_uint_le(passed, WINDOW);
    ck_assert_uint_eq(bus_mesh_stats_read(site.relay.bus).dropped, FRAMES - passed);

    /* Its start changes the node's state, which the slow daemon must get, too. */
    join(&site, &site.quick, site.loop, "frontd-1");
    run_until(site.loop, quick_is_in, &site);
    ck_assert_uint_eq(pass_on(&site, &site.quick, 1), 1);
    const struct bus_link *carrier =
        hash64_get(site.relay.bus->mesh->carriers, site.slow.bus->mesh->daemon);
    ck_assert(carrier != NULL && !carrier->dying);
    run_until(site.loop, slow_is_in, &site);

    side_close(&site.quick);
    side_close(&site.slow);
    side_close(&site.relay);
    loop_destroy(&site.slow_loop);
    loop_destroy(&site.loop);
}
