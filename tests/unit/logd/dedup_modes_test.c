/* Message IDs: what counts as the same record, and what the modes auto and off do. */
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/log.view.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/wished.h"

/* Publish a record with the ID "a" and the payload "1". `headers`: names and values, then NULL. */
static const char *publish_with(struct node *node, const char *key, const char *const *headers)
{
    LOCAL_BUF(fields);
    LOCAL_BUF(batch);
    struct answer answer CLOSED_BY(answer_clear);
    for (; *headers != NULL; headers += 2) {
        batch_header_append(&fields, span_of(headers[0]), span_of(headers[1]));
    }
    batch_append(&batch, span_of("1"), span_of("a"), span_of(key), buf_span(&fields));
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(&batch));
    node_ask(node, PUBLISH, NODE_STREAM, span_of(""),
             &(struct slice){payload, payload_span(payload)}, &answer);
    return wished_answer(&answer);
}
#define PUBLISH_WITH(key, ...) publish_with(&node, key, (const char *const[]){__VA_ARGS__, NULL})

TEST(a_duplicate_has_the_same_key_and_headers_except_those_of_tracing)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = IDS_AUTO});
    SAYS(PUBLISH_WITH("ann", "x", "1", "y", "2", "traceparent", "first"), "+1@1");
    for (unsigned i = 0; i < 2; i++) {
        SAYS(PUBLISH_WITH("ann", "y", "2", "x", "1", "TraceParent", "next"), "+0@0 0=DUPLICATE@1");
        SAYS(PUBLISH_WITH("bob", "x", "1", "y", "2"), "DUPLICATE_MISMATCH @1");
        SAYS(PUBLISH_WITH("ann", "x", "2", "y", "1"), "DUPLICATE_MISMATCH @1");
        SAYS(wished_publish(&node, "a=1"), "DUPLICATE_MISMATCH @1");
        wished_restart(&node, true);
    }
}

TEST(a_hash_of_the_payload_alone_still_recognises_a_repeat)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = OPTIONAL});
    struct ids *ids = node_stream(&node, NODE_STREAM)->ids;
    struct ids_key key = ids_key_make(ids_salt(ids), span_of("a"));
    struct ids_entry entry;
    SAYS(PUBLISH_WITH("ann", "x", "1"), "+1@1");
    ck_assert_int_eq(ids_find(ids, &key, &entry), 1);
    ck_assert_uint_eq(entry.payload, ids_payload_hash(span_of("1"))); /* below level 7 */
    SAYS(PUBLISH_WITH("ann", "x", "1"), "+0@0 0=DUPLICATE@1");
}

TEST(a_default_stream_remembers_ids_from_the_first_on_and_is_never_full)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = IDS_AUTO, .max_ids = 2});
    SAYS(wished_publish(&node, "=0"), "+1@1");
    ck_assert_ptr_null(node_stream(&node, NODE_STREAM)->ids);
    SAYS(wished_publish(&node, "a=1 a=1"), "+1@2 1=DUPLICATE@2");
    SAYS(wished_publish(&node, "b=2 c=3"), "+2@3");
    SAYS(wished_publish(&node, "c=3 a=1"), "+1@5 0=DUPLICATE@4");
}

static const char *import(struct node *node, const char *text)
{
    struct buf meta = {0};
    VIEW_WRITE(&meta, log_publish, .imported = true);
    return wished_publish_meta(node, text, &meta);
}

TEST(an_import_into_a_default_stream_keeps_records_with_the_same_id)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = IDS_AUTO});
    SAYS(import(&node, "a=1 a=1 a=2"), "+3@1");
    SAYS(wished_publish(&node, "a=2"), "+0@0 0=DUPLICATE@3");
}

TEST(a_stream_without_deduplication_refuses_ids)
{
    struct node node CLOSED_BY(node_end);
    wished_start(&node, &(struct wish){.mode = IDS_OFF});
    SAYS(wished_publish(&node, "=1 a=2"), "BAD_REQUEST");
    SAYS(wished_publish_each(&node, "=1 a=2"), "+1@1 1=BAD_REQUEST");
    SAYS(import(&node, "a=2 a=2"), "+2@2");
}
