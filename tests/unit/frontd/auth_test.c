/* Who may connect, and what each role may do. */
#include <string.h>

#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/rgp/kinds.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/member.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { FRAME_FIELDS_MAX = 1000 };

static const char *const no_local[] = {"listen.local=none", NULL};

TEST(only_a_valid_token_is_let_in_and_all_others_get_the_same_answer)
{
    struct front front CLOSED_BY(front_close);
    struct member member;
    front_open_node(&front, no_local);
    member_begin(&member, &front, "write");
    ck_assert_uint_eq(try_login(&front, member.token), OK);
    ck_assert_uint_eq(try_login(&front, NULL), AUTH_FAILED);
    ck_assert_uint_eq(try_login(&front, ""), AUTH_FAILED);
    ck_assert_uint_eq(try_login(&front, "rgt1.x"), AUTH_FAILED);
    char *last = &member.token[TOKEN_SIZE - 1];
    *last = *last == 'a' ? 'b' : 'a';
    ck_assert_uint_eq(try_login(&front, member.token), AUTH_FAILED);
    token_make(member.token);
    ck_assert_uint_eq(try_login(&front, member.token), AUTH_FAILED);
    users_destroy(&member.users);
}

TEST(programs_on_this_machine_need_no_token_unless_told_otherwise)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"listen.local=read", NULL};
    front_open_node(&front, sets);
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, DENIED);
    char games[] = "games";
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    hello.namespace_ = games; /* needs the role operator */
    client_close(&client);
    client_connect(&client, &front);
    client_send(&client, 0, 1, BODY(HELLO), &hello);
    client_expect_error(&client, 1, AUTH_FAILED);
}

TEST(a_revoked_token_ends_its_connections)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct client other CLOSED_BY(client_close);
    struct member member;
    front_open_node(&front, NULL);
    member_begin(&member, &front, "write");
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    client_open(&other, &front);
    member_change(&member, RAILGUN__ACCESS__OP__REVOKE_TOKEN, "write");
    member_tell(&member, &front);
    client_expect_error(&client, 0, AUTH_EXPIRED);
    client_expect_end(&client);
    ck_assert_uint_eq(try_login(&front, member.token), AUTH_FAILED);
    client_send(&other, 0, 9, BODY(PING), NULL);
    Railgun__Frame *frame = client_expect(&other, BODY(PONG), 9);
    SCAN_FREE(&frame);
    users_destroy(&member.users);
}

TEST(other_roles_apply_to_an_open_connection)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    front_open_node(&front, NULL);
    member_begin(&member, &front, "read");
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, DENIED);
    member_change(&member, RAILGUN__ACCESS__OP__SET_ROLES, "operator");
    member_tell(&member, &front);
    client_publish(&client, "orders", 3, 1, 10);
    Railgun__Frame *frame = client_expect(&client, BODY(PUBLISH_OK), 3);
    SCAN_FREE(&frame);
    member_change(&member, RAILGUN__ACCESS__OP__SET_ROLES, "read");
    member_tell(&member, &front);
    client_publish(&client, "orders", 40, 1, 10);
    client_expect_error(&client, 40, DENIED);
    users_destroy(&member.users);
}

/* What docs/operate/rights.md says: which roles may send which frames. */
static const struct permission {
    Railgun__Frame__BodyCase frame;
    /* "-": only root; "*": all roles; anything else: these roles, operator and root */
    const char *roles;
} permissions[] = {
    {BODY(PUBLISH), "write"},
    {BODY(TIMERS), "write"}, /* for each `op`: tests/gateways/rights_native.py */
    {BODY(ES_PUBLISH), "write"},
    {BODY(REQUEST), "write"},
    {BODY(READ), "read consume"},
    {BODY(READ_STATE), "read consume"},
    {BODY(WATCH), "read consume"},
    {BODY(ES_SUBSCRIBE), "read consume"},
    {BODY(CONSUME), "consume"},
    {BODY(PENDING), "consume"},
    {BODY(SETTLE), "consume"},
    {BODY(ENSURE), "admin"},
    {BODY(DELETE), "admin"},
    {BODY(UNDELETE), "admin"},
    {BODY(LOCK), "admin"},
    {BODY(GROUP_CONTROL), "admin"},
    {BODY(DEAD_LETTERS), "admin"},
    {BODY(PURGE), "admin"},
    {BODY(REMOVE), "admin"},
    {BODY(ERASE), "admin"},
    {BODY(ERASURES), "operator"}, /* with a stream: tests/gateways/rights_native.py */
    {BODY(RESTORE), "admin"},
    {BODY(DEDUP), "admin"},
    {BODY(TRACE), "*"},   /* each stream is checked: tests/gateways/trace_test.py */
    {BODY(CLUSTER), "-"}, /* operators may use only some values of `op`; the test sends none */
    {BODY(ACCESS), "-"},
    {BODY(VERIFY), "operator"},
    {BODY(TRANSACT), "operator"},
    {BODY(COPY), "operator"},
    {BODY(ENSURE_ALL), "*"}, /* each Ensure is checked: tests/system/cli/plan_test.c */
    {BODY(PREVIEW), "*"},    /* the request in it is checked: tests/gateways/rights_native.py */
    {BODY(DESCRIBE), "*"},
    {BODY(LIST), "*"},
    {BODY(REPLY), "*"},
    {BODY(AUTH), "*"},
    {BODY(PING), "*"},
    {BODY(PONG), "*"},
    /* These frames belong to channels and requests that the client was allowed to open. */
    {BODY(CREDIT), "*"},
    {BODY(PULL), "*"},
    {BODY(ACK), "*"},
    {BODY(EXTEND), "*"},
    {BODY(TXN), "*"}, /* each output needs `pub`: tests/system/txn/nodes_test.c */
    {BODY(CANCEL), "*"},
    {BODY(ES_RETURN), "*"},
    {BODY(REQUEST_CANCEL), "*"},
};

/* A new frame needs a row here, too. */
TEST(the_permissions_of_all_frames_are_tested)
{
    for (uint32_t field = 0; field < FRAME_FIELDS_MAX; field++) {
        size_t rows = 0;
        for (size_t p = 0; p < sizeof(permissions) / sizeof(permissions[0]); p++) {
            rows += permissions[p].frame == field;
        }
        bool is_sent = frame_kind(field) != NULL && field != BODY(HELLO);
        ck_assert_msg(rows == is_sent, "frame %u has %zu rows", field, rows);
    }
}

TEST(each_frame_has_a_row_unless_only_the_server_sends_it)
{
    static const char others[] = " channel corr timeout_ms go_away error deliver es_deliver result "
                                 "group_event events peers ";
    for (unsigned i = 0; i < railgun__frame__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &railgun__frame__descriptor.fields[i];
        LOCAL_BUF(word);
        buf_printf(&word, " %s ", field->name);
        bool is_request =
            strstr(buf_text(&word), "_ok ") == NULL && strstr(others, buf_text(&word)) == NULL;
        ck_assert_msg(is_request == (frame_kind(field->id) != NULL), "frame %s", field->name);
    }
}

static bool is_allowed(const struct permission *permission, const char *role)
{
    if (strcmp(permission->roles, "-") == 0) {
        return strcmp(role, "root") == 0;
    }
    return strcmp(role, "operator") == 0 || strcmp(role, "root") == 0 ||
           strcmp(permission->roles, "*") == 0 || strstr(permission->roles, role) != NULL;
}

TEST(each_role_may_send_its_frames_and_no_others)
{
    static const char *const roles[] = {"write", "read", "consume", "admin", "operator", "root"};
    struct front front CLOSED_BY(front_close);
    struct member member;
    front_open_node(&front, no_local);
    member_begin(&member, &front, "write");
    for (size_t r = 0; r < sizeof(roles) / sizeof(roles[0]); r++) {
        member_change(&member, RAILGUN__ACCESS__OP__SET_ROLES, roles[r]);
        member_tell(&member, &front);
        for (size_t p = 0; p < sizeof(permissions) / sizeof(permissions[0]); p++) {
            struct client client CLOSED_BY(client_close);
            ck_assert_uint_eq(login(&client, &front, member.token), OK);
            client_send(&client, 0, 2, permissions[p].frame, NULL);
            client_send(&client, 0, 3, BODY(PING), NULL);
            Railgun__Frame *frame = client_recv(&client); /* NULL: it was closed as malformed */
            bool is_denied =
                frame != NULL && frame->body_case == BODY(ERROR) && frame->error->code == DENIED;
            ck_assert_msg(is_denied != is_allowed(&permissions[p], roles[r]), "role %s, frame %d",
                          roles[r], (int) permissions[p].frame);
            SCAN_FREE(&frame);
        }
    }
    users_destroy(&member.users);
}

/* The test above sends Cluster without an operation, which only root may do. Operators may send it
 * to ask for the status. */
TEST(only_operators_see_the_status_of_the_cluster)
{
    static const char *const roles[] = {"write", "read", "consume", "admin"};
    struct front front CLOSED_BY(front_close);
    struct member member;
    Railgun__Cluster cluster = RAILGUN__CLUSTER__INIT;
    cluster.has_op = 1;
    cluster.op = RAILGUN__CLUSTER__OP__STATUS;
    front_open_node(&front, no_local);
    member_begin(&member, &front, "write");
    for (size_t r = 0; r < sizeof(roles) / sizeof(roles[0]); r++) {
        struct client client CLOSED_BY(client_close);
        member_change(&member, RAILGUN__ACCESS__OP__SET_ROLES, roles[r]);
        member_tell(&member, &front);
        ck_assert_uint_eq(login(&client, &front, member.token), OK);
        client_send(&client, 0, 2, BODY(CLUSTER), &cluster);
        client_expect_error(&client, 2, DENIED);
    }
    users_destroy(&member.users);
}

/* raftd reads only the low 32 bits of the operation. */
TEST(a_token_does_not_recover_a_cluster_however_the_operation_is_written)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    front_open_node(&front, no_local);
    member_begin(&member, &front, "root");
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    for (uint64_t high = 0; high < 2; high++) {
        struct buf body CLOSED_BY(buf_release) = {0};
        struct buf frame CLOSED_BY(buf_release) = {0};
        pb_append_varint(&body, CLUSTER__OP, high << 32 | RAILGUN__CLUSTER__OP__RECOVER);
        frame_append(&frame, 0, 2 + high, BODY(CLUSTER), buf_span(&body));
        client_send_bytes(&client, buf_span(&frame));
        client_expect_error(&client, 2 + high, DENIED);
    }
    users_destroy(&member.users);
}

static void set_rule(struct member *self, struct front *front, char *rule)
{
    self->rule = rule;
    member_change(self, RAILGUN__ACCESS__OP__SET_ROLES, "");
    member_tell(self, front);
}

static void list_streams(struct client *client, size_t count)
{
    Railgun__List list = RAILGUN__LIST__INIT;
    list.has_kind = 1;
    list.kind = RAILGUN__KIND__KIND_STREAM;
    client_send(client, 0, 9, BODY(LIST), &list);
    Railgun__Frame *frame = client_expect(client, BODY(LIST_OK), 9);
    ck_assert_uint_eq(frame->list_ok->n_items, count);
    SCAN_FREE(&frame);
}

TEST(rules_limit_a_user_to_some_streams_and_hide_the_others)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow pub stream:orders.#";
    char other[] = "allow sub stream:orders.#";
    Railgun__Describe describe = RAILGUN__DESCRIBE__INIT;
    char secret[] = "secret";
    front_open_node(&front, NULL);
    front_add_stream(&front, "secret");
    member_begin(&member, &front, "write");
    set_rule(&member, &front, rule);
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    client_publish(&client, "orders", 2, 1, 10);
    Railgun__Frame *frame = client_expect(&client, BODY(PUBLISH_OK), 2);
    SCAN_FREE(&frame);
    client_publish(&client, "secret", 3, 1, 10);
    client_expect_error(&client, 3, DENIED);
    client_publish(&client, "missing", 4, 1, 10);
    client_expect_error(&client, 4, DENIED);
    client_consume(&client, 1, 5, "billing", 1, 1);
    client_expect_error(&client, 5, DENIED);
    describe.has_kind = 1;
    describe.kind = RAILGUN__KIND__KIND_STREAM;
    describe.name = secret;
    client_send(&client, 0, 6, BODY(DESCRIBE), &describe);
    client_expect_error(&client, 6, DENIED);
    list_streams(&client, 1);
    set_rule(&member, &front, other);
    client_publish(&client, "orders", 40, 1, 10);
    client_expect_error(&client, 40, DENIED);
    users_destroy(&member.users);
}

TEST(rules_limit_a_user_to_some_topics)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct member member;
    char rule[] = "allow pub,sub topic:fleet.*.position";
    char all[] = "fleet.#";
    char *matchers[] = {all};
    Railgun__EsSubscribe subscribe = RAILGUN__ES_SUBSCRIBE__INIT;
    Railgun__EsPublish publish = RAILGUN__ES_PUBLISH__INIT;
    Railgun__EsMessage message = RAILGUN__ES_MESSAGE__INIT;
    Railgun__EsMessage *messages[] = {&message};
    front_open_node(&front, NULL);
    member_begin(&member, &front, "write");
    set_rule(&member, &front, rule);
    ck_assert_uint_eq(login(&client, &front, member.token), OK);
    client_send(&client, 1, 2, BODY(ES_SUBSCRIBE), &subscribe);
    client_expect_error(&client, 2, DENIED);
    subscribe.matchers = matchers;
    subscribe.n_matchers = 1;
    client_send(&client, 1, 3, BODY(ES_SUBSCRIBE), &subscribe);
    client_expect_error(&client, 3, DENIED);
    message.topic = all;
    all[6] = 'x';
    publish.messages = messages;
    publish.n_messages = 1;
    client_send(&client, 0, 4, BODY(ES_PUBLISH), &publish);
    client_expect_error(&client, 4, DENIED);
    client_publish(&client, "orders", 5, 1, 10);
    client_expect_error(&client, 5, DENIED);
    users_destroy(&member.users);
}
