/* The audit log, and requests that try to pass as weaker ones. */
#include <string.h>
#include <unistd.h>

#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/repair.pb-c.h"
#include "common/wire/scan.h"

#include "frontd/rgp/handle.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/member.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { FLOOD = 2000 };

static void begin_with_rule(struct member *member, struct front *front, struct client *client,
                            char *rule)
{
    front_open_node(front, NULL);
    member_begin(member, front, "write");
    member->rule = rule;
    member_change(member, RAILGUN__ACCESS__OP__SET_ROLES, "");
    member_tell(member, front);
    ck_assert_uint_eq(login(client, front, member->token), OK);
    users_destroy(&member->users);
}

TEST(a_name_cannot_forge_an_audit_line_and_a_flood_is_counted)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow pub stream:orders";
    begin_with_rule(&member, &front, &client, rule);
    client_publish(&client, "a\" user=root\naudit=1", 2, 1, 1);
    client_expect_error(&client, 2, DENIED);
    ck_assert_uint_eq(front_wait_for_log(&front, "stream=\"a\\x22 user=root\\x0aaudit=1\""), 1);
    for (uint64_t corr = 3; corr < FLOOD; corr++) {
        client_publish(&client, "secret", corr, 1, 1);
        client_expect_error(&client, corr, DENIED);
    }
    ck_assert_uint_eq(try_login(&front, "rgt1.x"), AUTH_FAILED);
    ck_assert_uint_eq(front_wait_for_log(&front, "login refused"), 1);
    ck_assert_uint_lt(front_count_in_log(&front, "request denied"), FLOOD / 2);
    for (uint64_t corr = FLOOD; front_count_in_log(&front, "shop kind=refusals suppressed=") == 0;
         corr++) {
        client_publish(&client, "secret", corr, 1, 1); /* until the second is over */
        client_expect_error(&client, corr, DENIED);
    }
}

TEST(a_rule_for_a_group_does_not_allow_deleting_its_stream)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow manage stream:orders@billing";
    char stream[] = "orders";
    char group[] = "billing";
    Railgun__Delete delete = RAILGUN__DELETE__INIT;
    begin_with_rule(&member, &front, &client, rule);
    delete.has_kind = 1;
    delete.kind = RAILGUN__KIND__KIND_STREAM;
    delete.name = stream;
    delete.group = group;
    client_send(&client, 0, 2, BODY(DELETE), &delete);
    client_expect_error(&client, 2, DENIED);
}

TEST(only_operators_restore_from_objects_of_the_store)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow manage stream:#";
    char stream[] = "orders";
    Railgun__Restore restore = RAILGUN__RESTORE__INIT;
    Railgun__StoredRecords stored = RAILGUN__STORED_RECORDS__INIT;
    begin_with_rule(&member, &front, &client, rule);
    restore.stream = stream;
    restore.stored = &stored;
    client_send(&client, 0, 2, BODY(RESTORE), &restore);
    client_expect_error(&client, 2, DENIED);
}

TEST(a_client_returns_no_message_that_it_could_not_have_received)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow sub topic:fleet.#";
    char topic[] = "pay";
    char group[] = "bank";
    Railgun__EsReturn returned = RAILGUN__ES_RETURN__INIT;
    Railgun__EsMessage message = RAILGUN__ES_MESSAGE__INIT;
    Railgun__EsMessage *messages[] = {&message};
    begin_with_rule(&member, &front, &client, rule);
    message.topic = topic;
    returned.group = group;
    returned.messages = messages;
    returned.n_messages = 1;
    client_send(&client, 0, 2, BODY(ES_RETURN), &returned);
    Railgun__Frame *frame = client_expect(&client, BODY(ES_PUBLISH_OK), 2);
    SCAN_FREE(&frame);
    ck_assert_uint_eq(front_wait_for_log(&front, "verb=sub topic=\"pay\""), 1);
}

/* raftd reads only the low 32 bits of both numbers. */
TEST(the_choice_of_a_repair_is_logged_however_it_is_written)
{
    for (uint64_t high = 0; high < 4; high++) {
        struct buf body CLOSED_BY(buf_release) = {0};
        pb_append_varint(&body, CLUSTER__OP, high / 2 << 32 | RAILGUN__CLUSTER__OP__REPAIR_STREAM);
        size_t repair = pb_begin(&body, CLUSTER__REPAIR);
        pb_append_varint(&body, REPAIR__STEP, high % 2 << 32 | RAILGUN__REPAIR__STEP__CHOOSE);
        pb_end(&body, repair);
        struct cluster_view cluster = cluster_view(buf_span(&body));
        ck_assert(cluster_is_logged(&cluster));
    }
}
