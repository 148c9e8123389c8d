/* The marks of idle groups, in a logd with a journal and a database. */
#include "logd/consumers/groups.h"

#include "common/wire/client.view.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

static uint64_t idle_since_us(struct node *node)
{
    LOCAL_BUF(state);
    groups_save_idle(node_stream(node, NODE_STREAM)->groups, &state);
    return idle_group_view(view_last_bytes(stream_state_view(buf_span(&state)).idle)).since_us;
}

static bool is_marked(void *ud)
{
    return idle_since_us(ud) != 0;
}

TEST(the_idle_time_of_a_group_is_in_the_database_and_in_the_log)
{
    struct node node CLOSED_BY(node_release);
    LOCAL_BUF(spec);
    node_begin(&node);
    VIEW_WRITE(&spec, group_spec, .inactive_ttl_ms = 86400000);
    ck_assert(groups_configure(node_stream(&node, NODE_STREAM)->groups, 1, span_of("g"),
                               buf_span(&spec), 1));
    node_run_until(&node, is_marked, &node);
    uint64_t since_us = idle_since_us(&node);
    node_stop(&node);
    for (unsigned start = 0; start < 2; start++) {
        ck_assert_int_eq(node_open(&node), 0);
        ck_assert_uint_eq(idle_since_us(&node), since_us);
        node_close(&node);
        node_remove_db(&node);
    }
}
