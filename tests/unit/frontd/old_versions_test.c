/* What frontd refuses because it is too old: data below level 6, an adminctl, and a copier. */
/* @rooms frontd/rgp frontd/session */
#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/member.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

static void expect_frame(struct client *client, uint32_t field, uint64_t corr)
{
    Railgun__Frame *frame = client_expect(client, field, corr);
    SCAN_FREE(&frame);
}

static void expect_refusal(struct client *client, uint64_t corr, int error, const char *words)
{
    Railgun__Frame *frame = client_expect(client, BODY(ERROR), corr);
    ck_assert_int_eq(frame->error->code, -error);
    ck_assert_ptr_nonnull(strstr(frame->error->detail, words));
    SCAN_FREE(&frame);
}

static void say_hello(struct client *client, struct front *front, const char *name)
{
    client_connect(client, front);
    client_send(client, 0, 1, BODY(HELLO),
                &(Railgun__Hello){MESSAGE(hello), .client = borrowed(name)});
}

TEST(below_level_6_only_the_cluster_commands_are_served)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, (const char *[]){"timeouts.catalog=0", NULL});
    front_set_level(&front, CLUSTER_LEVEL_SIX - 1);
    (void) front_wait_for_log(&front, "old_level");
    client_open(&client, &front);

    client_publish(&client, "orders", 2, 1, 10);
    expect_refusal(&client, 2, ERR_NO_QUORUM, "adminctl cluster upgrade");
    client_consume(&client, 1, 3, "billing", 1, 1000);
    expect_refusal(&client, 3, ERR_NO_QUORUM, "old_level");
    Railgun__Ensure ensure = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                              .name = borrowed("new")};
    client_send(&client, 0, 4, BODY(ENSURE), &ensure);
    expect_refusal(&client, 4, ERR_NO_QUORUM, "old_level");
    Railgun__Access access = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__ADD_USER)};
    client_send(&client, 0, 5, BODY(ACCESS), &access);
    expect_refusal(&client, 5, ERR_NO_QUORUM, "old_level");
    ck_assert_uint_eq(front.seen.publishes + front.seen.attaches, 0);

    access.op = RAILGUN__ACCESS__OP__WHOAMI;
    client_send(&client, 0, 6, BODY(ACCESS), &access);
    expect_frame(&client, BODY(ACCESS_OK), 6);
    client_send(&client, 0, 7, BODY(CLUSTER),
                &(Railgun__Cluster){MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)});
    expect_frame(&client, BODY(CLUSTER_OK), 7);

    front_set_level(&front, CLUSTER_LEVEL_SIX);
    (void) front_wait_for_log(&front, "clients are accepted again");
    client_publish(&client, "orders", 8, 1, 10);
    expect_frame(&client, BODY(PUBLISH_OK), 8);
}

TEST(at_the_start_a_publish_waits_for_level_6)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    front_set_level(&front, CLUSTER_LEVEL_SIX - 1);
    (void) front_wait_for_log(&front, "old_level");
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    struct client other CLOSED_BY(client_close);
    client_open(&other, &front); /* by now, frontd has read the publish */
    ck_assert_uint_eq(front.seen.publishes, 0);
    front_set_level(&front, CLUSTER_LEVEL_SIX);
    expect_frame(&client, BODY(PUBLISH_OK), 2);
}

TEST(below_level_6_programs_are_sent_to_other_nodes)
{
    struct front front CLOSED_BY(front_close);
    struct member member;
    front_open_node(&front, NULL);
    member_begin(&member, &front, "write");
    ck_assert_uint_eq(try_login(&front, member.token), OK);
    front_set_level(&front, CLUSTER_LEVEL_SIX - 1);
    (void) front_wait_for_log(&front, "old_level");
    ck_assert_int_eq(try_login(&front, member.token), -ERR_GOING_AWAY);
    ck_assert_uint_eq(try_login(&front, NULL), OK); /* on the node, no token means an operator */
    users_destroy(&member.users);
}

TEST(an_adminctl_before_0_5_is_refused)
{
    static const char *const served[] = {"adminctl/0.5.0", "adminctl/0.10.0", "adminctl/1.0.0",
                                         "shop/0.1"};
    struct front front CLOSED_BY(front_close);
    struct client client;
    front_open_node(&front, NULL);
    say_hello(&client, &front, "adminctl/0.4.1");
    expect_refusal(&client, 1, ERR_VERSION, "use adminctl 0.5.0 or later");
    client_expect_end(&client);
    client_close(&client);
    for (size_t i = 0; i < sizeof(served) / sizeof(served[0]); i++) {
        say_hello(&client, &front, served[i]);
        expect_frame(&client, BODY(HELLO_OK), 1);
        client_close(&client);
    }
}

TEST(a_copier_without_takes_jobs_is_refused)
{
    struct front front CLOSED_BY(front_close);
    struct client copier CLOSED_BY(client_close);
    Railgun__ReadState ask = {MESSAGE(read_state), .stream = borrowed("missing")};
    front_open_node(&front, NULL);
    say_hello(&copier, &front, "railgun-copier");
    expect_frame(&copier, BODY(HELLO_OK), 1);
    client_send(&copier, 0, 2, BODY(READ_STATE), &ask);
    expect_refusal(&copier, 2, ERR_UNSUPPORTED, "upgrade it to 0.5.0");
    ask.has_takes_jobs = ask.takes_jobs = true;
    client_send(&copier, 0, 3, BODY(READ_STATE), &ask);
    client_expect_error(&copier, 3, -ERR_NOT_FOUND); /* it has passed the check */
}
