/* The examples of docs/internals/raft.md, compiled and run. The last test checks that
 * docs/internals/raft.md contains exactly the text of the smaller example. */
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/lib/test.h"

int counter_main(void);
#define main counter_main
#include "examples/raft/counter/counter.c"
#undef main

/* begin host */
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "examples/raft/host.h"
#include "examples/raft/memory.h"

static uint64_t greetings; /* the state machine */

static void greet_send(void *ud, uint32_t node, struct span packet)
{
    (void) ud, (void) node, (void) packet; /* with more nodes: send it to raft_host_recv there */
}

static int greet_apply(void *ud, raft_index index, struct span payload, struct slice *ret_response)
{
    (void) ud, (void) index, (void) payload, (void) ret_response;
    greetings++;
    return 0;
}

static int greet_snapshot(void *ud, struct slice *ret_state)
{
    (void) ud;
    struct payload *payload = payload_copy(span_make(&greetings, sizeof(greetings)));
    *ret_state = (struct slice){payload, payload_span(payload)};
    return 0;
}

static void greet_restore(void *ud, raft_index index, struct span state)
{
    (void) ud, (void) index;
    memcpy(&greetings, state.data, sizeof(greetings));
}

static void greet_done(void *ud, const struct raft_host_outcome *outcome)
{
    *(int *) ud = outcome->error;
}

/* One node, one write. Returns 0 when the write is committed and applied. */
static int greet(raft_time now)
{
    struct raft_memory *disk = raft_memory_new();
    struct raft_host_options options;
    struct raft_host *host = NULL;
    int result = ERR_AGAIN;
    raft_host_options_init(&options);
    options.config.group = 1;
    options.config.id = (struct raft_id){1, 1};
    options.storage = raft_memory_storage(disk);
    options.callbacks = (struct raft_host_callbacks){.send = greet_send,
                                                     .apply = greet_apply,
                                                     .snapshot = greet_snapshot,
                                                     .restore = greet_restore};
    if (raft_host_start(&options, now, &host) == 0) {
        struct raft_members founders = {0}; /* this node is added */
        struct payload *payload = payload_copy(span_of("hello"));
        struct slice slice = {payload, payload_span(payload)};
        (void) raft_host_initialize(host, &founders);
        raft_host_turn(host); /* a single voter leads at once */
        (void) raft_host_write(host, &slice, greet_done, &result);
        raft_host_turn(host); /* applies the write and calls greet_done */
        payload_unref(&payload);
    }
    raft_host_stop(&host); /* a longer program calls raft_host_advance at each raft_host_deadline */
    raft_memory_destroy(&disk);
    return result;
}
/* end host */

static void nodes_close(void)
{
    for (unsigned i = 1; i <= NODES; i++) {
        for (unsigned k = 0; k < nodes[i].inbox_count; k++) {
            buf_release(&nodes[i].inbox[k]);
        }
        mem_free(nodes[i].raft);
        raft_memory_destroy(&nodes[i].disk);
    }
    memset(nodes, 0, sizeof(nodes));
}

TEST(the_host_of_the_guide_greets)
{
    ck_assert_int_eq(greet(1000000), 0);
    ck_assert_uint_eq(greetings, 1);
}

TEST(the_program_of_the_guide_counts)
{
    ck_assert_int_eq(counter_main(), 0);
    nodes_close();
}

TEST(the_example_of_the_guide_counts_on_three_nodes)
{
    raft_time now = 1000000;
    struct raft_members founders;
    struct counter *leader = NULL;
    memset(&founders, 0, sizeof(founders));
    for (uint32_t i = 1; i <= NODES; i++) {
        ck_assert_int_eq(raft_members_put(&founders, (struct raft_id){i, 1}, RAFT_VOTER, 1), 0);
    }
    for (uint32_t i = 1; i <= NODES; i++) {
        ck_assert_int_eq(counter_open(&nodes[i], i, now, &founders), 0);
    }
    run(&now, now + 2000000);
    for (unsigned i = 1; i <= NODES; i++) {
        leader = raft_state_of(nodes[i].raft) == RAFT_LEADER ? &nodes[i] : leader;
    }
    ck_assert_ptr_nonnull(leader);
    for (unsigned i = 0; i < 42; i++) {
        ck_assert_int_eq(counter_add(leader), 0);
    }
    ck_assert_int_eq(counter_add(leader == &nodes[1] ? &nodes[2] : &nodes[1]), ERR_NOT_LEADER);
    ck_assert_int_eq(raft_read(leader->raft, now, 77), 0);
    run(&now, now + 200000);
    ck_assert_uint_eq(leader->read_token, 77);
    ck_assert_uint_eq(leader->read_value, 42);
    for (unsigned i = 1; i <= NODES; i++) {
        ck_assert_uint_eq(nodes[i].value, 42);
    }
    nodes_close();
}

static void load(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "r");
    ck_assert_msg(file != NULL, "%s: run this from the top of the tree", path);
    size_t got = 1;
    while (got != 0) {
        got = fread(buf_reserve(out, 4096), 1, 4096, file);
        buf_advance(out, got);
    }
    (void) fclose(file);
}

TEST(the_guide_shows_the_example_as_it_is)
{
    struct buf source = {0};
    struct buf guide = {0};
    load(__FILE__, &source);
    load("docs/internals/raft.md", &guide);
    static const char opening[] = "/* begin host */\n";
    const char *begin = strstr(buf_text(&source), opening) + strlen(opening);
    const char *end = strstr(begin, "/* end host */\n");
    ck_assert_ptr_nonnull(memmem(guide.data, guide.size, begin, (size_t) (end - begin)));
    buf_release(&source);
    buf_release(&guide);
}
