/* Removed records and the settings that remove them, with real daemons. */
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"

TEST_WITHIN(only_a_table_takes_outputs_that_remove_records, 60)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    struct raw_frame answer;
    LOCAL_BUF(body);
    LOCAL_BUF(frame);
    raw_ensure(raw, "orders", "g", 0);
    raw_consume(raw, 1, "orders", "g", 0);
    VIEW_WRITE(&body, txn, WITH_MESSAGE(ranges, offset_range, .first = 1, .last = 1));
    size_t output = pb_begin(&body, TXN__OUTPUTS);
    pb_append_bytes(&body, OUTPUT__STREAM, span_of("orders"));
    size_t batch = pb_begin(&body, OUTPUT__BATCH);
    VIEW_WRITE(&body, record_batch, WITH_MESSAGE(records, record, .ttl_ms = 5));
    pb_end(&body, batch);
    pb_end(&body, output);
    frame_append(&frame, 1, 99, RAILGUN__FRAME__BODY_TXN, buf_span(&body));
    ck_assert(raw_send_bytes(raw, buf_span(&frame)));
    raw_expect(raw, RAW_ERROR, &answer);
    ck_assert(span_is(error_view(answer.body).detail,
                      "replaces and ttl_ms need a stream with the setting `table`"));
}

TEST_WITHIN(settings_that_remove_records_are_checked, 60)
{
    static const char *const steps[][2] = {
        {"$A stream ensure s --per-key 1 --retention acked", "need retention_force"},
        {"$A stream ensure s --remove-acked true", "remove_acked: "},
        {"$A stream ensure s --compact-after 1h", "compact_after_ms: "},
        {"$A stream ensure s --tombstone-age 1h", "tombstone_ms: "},
        {"$A stream ensure s --per-key 2 --max-records 9 --refuse-when-full true", NULL},
        {"$A stream set s --per-key 1", "--allow-data-loss"},
        {"$A stream set s --compact-after 1h", NULL},
        {"$A stream set s --compact-after 0", "--allow-data-loss"},
        {"$A stream set s --compact-after 0 --allow-data-loss", NULL},
        {"$A stream set s --tombstone-age 1h", "--allow-data-loss"},
        {"$A stream set s --table=true", "--allow-data-loss"},
        {"$A stream set s --refuse-when-full false", "--allow-data-loss"},
        {"$A stream set s --retention acked --allow-data-loss", "need retention_force"},
        {"$A stream ensure t && $A group ensure t g --dlq s", "would remove dead letters"},
        {"$A group ensure t g --dlq dead", NULL},
        {"$A stream set dead --per-key 1 --allow-data-loss", "not for a dead-letter stream"},
        {"echo 'streams = ({name = \"p\"; per_key = 1; dedup = {mode = \"optional\"}},"
         "{name = \"q\"; groups = ({name = \"g\"; dlq = {stream = \"p\"}})})' > $D/plan;"
         "$A stream ensure -f $D/plan >&2",
         "that stream has table or per_key"},
    };
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        bool is_done = SHELL(steps[i][0]) == OK;
        ck_assert_msg(steps[i][1] == NULL ? is_done
                                          : !is_done && process_complained(&said, steps[i][1]),
                      "%s: %s", steps[i][0], buf_text(&said.err));
    }
}
