/* Users, tokens and roles as an operator and programs use them. */
/* @rooms adminctl/cluster */
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/cluster.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "client/railgun.h"

enum { LONG = 60 };

/* $P is adminctl without a node: it uses RAILGUN_SERVER, or the login kept in $D/conf. */
#define SCRIPT "set -e; P=${A%% *}; export XDG_CONFIG_HOME=$D/conf; "

TEST_WITHIN(a_user_may_do_what_its_role_says_until_its_token_is_revoked, 180)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_ensure(node, "orders");
    node_expect(node, SCRIPT "$A user add shop --role write > $D/string; $A user token ls", OK);
    node_expect(node, SCRIPT "[ $(wc -l < $D/string) = 1 ]; $P login < $D/string", OK);
    node_expect(node, SCRIPT "$P pub orders hello", OK);
    node_expect(node, SCRIPT "$P read orders", DENIED);
    node_expect(node, SCRIPT "$P user ls", DENIED);
    node_expect(node, SCRIPT "$P user ls 2>&1 | grep 'login --forget'", OK);
    node_expect(node, SCRIPT "$P login \"$(cat $D/string)\" 2> $D/err", USAGE);
    node_expect(node, SCRIPT "grep 'login < FILE' $D/err; ! grep rgt1 $D/err", OK);
    node_expect(node,
                SCRIPT "RAILGUN_SERVER=file:$D/nothing $P stream ls 2>&1 | grep 'check the path'",
                OK);
    node_expect(node,
                SCRIPT "RAILGUN_SERVER=file:$D/string $P -N games stream ls 2>&1 | "
                       "grep 'leave out --namespace'",
                OK);
    node_expect(node, SCRIPT "RAILGUN_SERVER=file:$D/string $P pub orders hello", OK);
    node_expect(node, SCRIPT "$P --server \"$(cat $D/string)\" pub orders hello", USAGE);
    node_expect(node, SCRIPT "$A user add shop --role write", CONFLICT);
    node_expect(node, SCRIPT "$A user set shop --role read; $P read orders", OK);

    node_kill_all(node);
    node_start_all(node);
    node_expect(node, SCRIPT "$P read orders", OK);

    node_expect(node, SCRIPT "$A user token add shop --ttl 1h > $D/second", OK);
    node_expect(node, SCRIPT "id=$(cut -c 16-23 $D/string); $A user token revoke shop $id", OK);
    node_expect(node, SCRIPT "$P read orders", DENIED);
    node_expect(node, SCRIPT "RAILGUN_SERVER=file:$D/second $P read orders", OK);
    node_expect(node, SCRIPT "$A user delete shop --yes shop", OK);
    node_expect(node, SCRIPT "RAILGUN_SERVER=file:$D/second $P read orders", DENIED);
    node_expect(node, "$A stream delete orders --yes orders", OK);
    node_expect(
        node,
        "id=$(cut -c 16-23 $D/string); for found in \"login refused.*token $id is wrong\" "
        "'login refused.*shop may use only the namespace default' 'request denied.*user=shop' "
        "'REVOKE_TOKEN shop' "
        "'DELETE_USER shop' 'delete orders'; do grep \"$found\" $D/log/* | grep -q audit=1 || "
        "{ echo \"not logged: $found\"; exit 1; }; done",
        OK);
    node_expect(node, "grep -h 'change refused.*ADD_USER shop.*error=DIFFERS' $D/log/*", OK);
    node_expect(node, "[ $(cat $D/log/* | grep -c 'change of users.*ADD_USER shop') = 1 ]", OK);
    /* the secrets are nowhere but in the files that were written for the user */
    node_expect(node, SCRIPT "! grep -rF \"$(cut -c 24-60 $D/string)\" $D/log $D/run $D/data", OK);
}

TEST_WITHIN(rules_are_named_by_the_question_what_is_allowed, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_ensure(node, "orders");
    node_ensure(node, "orders.secret");
    node_expect(node,
                SCRIPT "$A user add shop --rule 'allow pub,sub stream:orders.#' "
                       "--rule 'deny sub stream:*.secret' > $D/s",
                OK);
    node_expect(node, SCRIPT "export RAILGUN_SERVER=file:$D/s; $P pub orders.secret x", OK);
    node_expect(node, SCRIPT "export RAILGUN_SERVER=file:$D/s; $P read orders.secret", DENIED);
    node_expect(node, SCRIPT "export RAILGUN_SERVER=file:$D/s; $P read orders", OK);
    node_expect(node,
                SCRIPT "export RAILGUN_SERVER=file:$D/s; "
                       "$P auth can-i pub stream:orders.eu | grep 'allow pub,sub stream:orders.#'",
                OK);
    node_expect(node, "$A auth can-i sub stream:orders.secret --user shop | grep 'deny sub'", OK);
    node_expect(node, "$A auth can-i sub stream:orders.secret --user shop", DENIED);
    node_expect(node, "$A auth can-i manage stream:x", OK);
    node_expect(node, "$A user add till --rule 'allow fly stream:x'", USAGE);
}

TEST_WITHIN(a_node_can_want_a_token_from_programs_on_its_machine_too, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("frontd listen.local=none");
    node_expect(node, SCRIPT "$P --server 127.0.0.1:$(cat $D/run/frontd-0.port) stream ls", DENIED);
    node_expect(node, "$A stream ensure orders",
                OK); /* the user who runs the node needs no token */
    node_expect(node,
                SCRIPT "$P --server unix:$D/run/clients-0.sock user add shop --role write > $D/s",
                OK);
    node_expect(node, SCRIPT "RAILGUN_SERVER=file:$D/s $P pub orders hello", OK);
}

TEST_WITHIN(who_waits_with_a_revoked_token_is_told_and_not_left_waiting, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_ensure(node, "orders");
    /* the consumer prints the record, so it is connected when the user is deleted */
    node_expect(node,
                SCRIPT "$A user add shop --role consume > $D/s; $A pub orders hello > /dev/null; "
                       "RAILGUN_SERVER=file:$D/s $P consume orders -g shop > $D/out 2> $D/err & "
                       "until [ -s $D/out ]; do sleep 0.1; done; $A user delete shop --yes shop; "
                       "wait $!",
                DENIED);
}

TEST_WITHIN(who_loses_a_permission_while_it_subscribes_is_denied, 120)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    node_expect(node,
                SCRIPT "$A user add shop --role read > $D/s; "
                       "RAILGUN_SERVER=file:$D/s $P es sub 2> $D/err & "
                       "until grep subscribed $D/err; do sleep 0.1; done; "
                       "$A user set shop --role write; wait $!",
                DENIED);
    node_expect(node, "grep DENIED $D/err", OK);
}

static void note_loss(void *ud, bool up, int reason)
{
    (void) reason;
    if (!up) {
        atomic_store((atomic_bool *) ud, true);
    }
}

TEST_WITHIN(revoking_a_token_ends_its_connections_on_all_nodes, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *client = NULL;
    atomic_bool is_lost = false;
    char token[64] = "";
    char server[256];
    char plain[32];
    cluster_open_started(&cluster, 2);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "user", "add", "shop", "--role", "read"), OK);
    ck_assert_int_eq(
        sscanf(buf_text(&cluster.said.out), "{\"server\": \"railgun://%63[^@]@", token), 1);
    cluster_plain_address(&cluster, 1, plain);
    (void) snprintf(server, sizeof(server), "railgun://%s@%s/", token, plain);
    struct rg_options options = {.on_state = note_loss, .ud = &is_lost};
    ck_assert(WAIT_FOR(rg_connect(server, &options, &client) == 0, LONG));
    ck_assert(!atomic_load(&is_lost));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "user", "delete", "shop", "--yes", "shop"), OK);
    ck_assert(WAIT_FOR(atomic_load(&is_lost), LONG));
    rg_close(&client);
    ck_assert_int_eq(rg_connect(server, NULL, &client), -401);
}
