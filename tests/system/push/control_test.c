/* Pushes and the rest of the product: rights, secrets, namespaces, backups, addresses. */
#include <openssl/ssl.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/system/push/site.h"

static unsigned count_signatures(struct site *site)
{
    unsigned count = 0;
    for (const char *at = buf_text(&site->request); (at = strstr(at, " v1,")) != NULL; at++) {
        count++;
    }
    return count;
}

TEST_WITH(site, the_secret_of_a_push_is_shown_once_and_outlives_other_changes)
{
    RUN("push | grep -o 'whsec_.*' > $D/first; $A push rotate orders shop | grep -o 'whsec_.*' > "
        "$D/second; "
        "{ push; push -V 5; $A group ensure orders shop -V 6 --max-holes 7; "
        "  ends 4 push -V 6 --secret-file $D/first; $A push info orders shop; $A push ls; "
        "  $A group info orders shop; $A stream backup orders $D/orders.tar; } > $D/shown 2>&1; "
        "grep -q hidden $D/shown; ends 1 grep -r whsec_ $D/shown $D/orders.tar $D/log "
        "$D/data/logd");
    node_restart(site->node, NODE_RAFTD);
    site_restart(site, "push.enabled=true");
    WAIT_INFO("\"secrets\": 2");
    RUN("$A pub orders one");
    TAKE(1, 2, 1);
    ck_assert_uint_eq(count_signatures(site), 2);
    RUN("$A push retire orders shop");
    while (count_signatures(site) != 1) {
        site_answer(site, "502", "");
        TAKE(1, 2, 1);
    }
    ck_assert(node_logged(site->node, NODE_FRONTD, "push.secret: (hidden)"));
}

TEST_WITH(site, a_push_and_an_ordinary_group_never_become_each_other)
{
    RUN("$A group ensure orders plain --group-mode exclusive; push; "
        "ends 4 $A push ensure orders plain --url $URL -V 2; ends 3 $A push info orders plain; "
        "! $A group set orders shop push.url= || exit 1; "
        "! $A push ensure orders other --url ftp://127.0.0.1/ || exit 1; "
        "! $A push ensure orders other --url http://a:b@127.0.0.1/ || exit 1; "
        "! $A push ensure orders other --url $URL --group-mode shared || exit 1; "
        "denied $A consume orders -g shop -n 1; "
        "denied ${A%% *} --server unix:$D/run/clients-0.sock consume orders -g shop -n 1");
    WAIT_INFO("\"running\"");
    RUN("$A push delete orders shop --yes shop; $A group ensure orders shop; $A pub orders one; "
        "[ $($A consume orders -g shop -n 1) = one ]");
    ck_assert(!site_has_request(site));
}

TEST_WITH(site, a_push_has_the_rights_of_its_maker_in_the_namespace_of_its_stream)
{
    RUN("$A -N away user add guest --role read --rule 'allow ensure,sub default/stream:orders' "
        "> $D/guest; as guest -N default push ensure orders shop --url $URL; $A pub orders one");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    RUN("$A user set guest --role read --rule 'allow ensure default/stream:orders'");
    WAIT_INFO("\"denied\"");
}

TEST_WITH(site, a_push_reads_only_what_its_maker_may_read_now)
{
    RUN("add() { name=$1; shift; $A user add $name \"$@\" > $D/$name; }; add blind --role admin; "
        "add ann --role read --rule 'allow ensure stream:orders'; "
        "denied as blind push ensure orders shop --url $URL; "
        "as ann push ensure orders shop --url $URL --backoff 10ms; "
        "denied as ann group set orders shop push.url=${URL}other; denied as ann push rotate "
        "orders shop; "
        "denied as blind push rotate orders shop; push | grep unchanged; $A pub orders one");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    ck_assert(process_said(&site->said, "\"maker\": \"ann\""));
    RUN("$A user set ann --role write; $A pub orders two; $A push ls | grep denied; "
        "$A group info orders shop -o json | grep '\"in_flight\": 0'");
    ck_assert(!site_has_request(site));
    RUN("$A user set ann --role consume");
    TAKE(2, 3, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 2");
    RUN("$A user delete ann --yes ann; $A user add ann --role read; $A pub orders three");
    WAIT_INFO("\"denied\"");
    RUN("denied $A push resume orders shop");
    ck_assert(!site_has_request(site));
    RUN("$A push rotate orders shop");
    TAKE(3, 4, 1);
}

TEST_WITH(site, a_restored_push_posts_nothing_until_it_gets_a_secret)
{
    RUN("seq 2 | $A pub orders; push");
    TAKE(1, 3, 2);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 2");
    RUN("$A stream backup orders $D/orders.tar; B=\"$A -N drill\"; $B stream restore "
        "$D/orders.tar; "
        "$B pub orders drill; $B push ls | grep no_secret; "
        "$A push ensure orders later --from 3 --url $URL; $A push delete orders shop --yes shop; "
        "$A pub orders real");
    TAKE(3, 4, 1); /* pushd has seen the catalogue with the restored push */
    ck_assert(site_got(site, "\"real\"") && !site_has_request(site));
    site_answer(site, "410", "");
    RUN("$A -N drill push rotate orders shop");
    do {
        site_answer(site, site->count == 0 ? "200" : "410", "");
        site_take(site);
    } while (!site_got(site, "\"drill\""));
    ck_assert(site->from == 3 && site->next == 4);
}

TEST_WITH(site, a_push_that_nobody_serves_says_so)
{
    site_restart(site, "push.enabled=false");
    RUN("push");
    WAIT_INFO("\"unserved\""); /* first: a list does not wait until frontd has reached logd */
    RUN("$A push ls | grep unserved");
    site_restart(site, "push.enabled=true");
    WAIT_INFO("\"running\"");
    node_kill(site->node, NODE_PUSHD);
    WAIT_INFO("\"unserved\"");
    RUN("$A push ls | grep unserved");
}

TEST_WITH(site, the_cluster_is_degraded_if_it_has_a_push_but_no_pushd)
{
    node_kill(site->node, NODE_PUSHD);
    RUN("rm $D/run/pushd-0.lock; $A cluster status --wait; push; "
        "until $A cluster status | grep 'no node has a pushd'; do :; done; "
        "$A push delete orders shop --yes shop; $A cluster status --wait");
}

TEST_WITH(site, a_push_gets_nothing_from_its_own_node_as_a_local_program)
{
    RUN("$A stream ensure other; $A pub orders one; "
        "URL=http://127.0.0.1:$(cat $D/run/frontd-0.port)/v1/streams/other/records; push");
    WAIT_INFO("answered 40");
    RUN("[ -z \"$($A read other)\" ]");
}

static bool shakes_hands(struct site *site, SSL_CTX *context)
{
    site_accept(site);
    SSL *ssl = SSL_new(context);
    bool is_done = SSL_set_fd(ssl, site->connection) == 1 && SSL_accept(ssl) == 1;
    SSL_free(ssl);
    site_answer(site, NULL, NULL);
    return is_done;
}

/* Reading them takes long, and all pushes wait meanwhile. */
TEST_WITH(site, a_push_checks_certificates_but_reads_the_authorities_not_for_each_connection)
{
    struct buf setting CLOSED_BY(buf_release) = {0};
    char path[4096];
    (void) signal(SIGPIPE, SIG_IGN);
    RUN("cd $D; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x "
        "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out own.pem; cp own.pem ca.pem; "
        "$A pub orders one; URL=https://127.0.0.1:$PORT/; push");
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    ck_assert_int_eq(
        SSL_CTX_use_certificate_chain_file(context, node_path(site->node, "own.pem", path)), 1);
    ck_assert_int_eq(SSL_CTX_use_PrivateKey_file(context, node_path(site->node, "key.pem", path),
                                                 SSL_FILETYPE_PEM),
                     1);
    ck_assert(!shakes_hands(site, context));
    WAIT_INFO("certificate");
    buf_printf(&setting, "push.ca_file=%s", node_path(site->node, "ca.pem", path));
    site_restart(site, buf_text(&setting));
    while (!shakes_hands(site, context)) { /* one may be left of the pushd before */
    }
    RUN(": > $D/ca.pem");
    ck_assert(shakes_hands(site, context) && shakes_hands(site, context));
    SSL_CTX_free(context);
}

/* All addresses are those of a network that only this test has. */
TEST_WITHIN(a_push_connects_to_private_addresses_only_if_they_are_allowed, 60)
{
    if (unshare(CLONE_NEWNET) != 0) {
        test_skip("no network namespace can be made");
        return;
    }
    struct site own CLOSED_BY(site_end) = {.connection = -1};
    struct site *site = &own;
    const char *script = "ip link set lo up && ip address add 10.9.0.1/32 dev lo && "
                         "ip address add 198.51.100.7/32 dev lo";
    ck_assert_int_eq(process_run(&site->said, 30, WORDS("/bin/sh", "-c", script), NULL), 0);
    site->listener = site_listen(true, &site->port);
    site->node = NODE_UP("frontd listen.address=0.0.0.0");
    node_ensure(site->node, "orders");
    ck_assert_int_eq(setenv("http_proxy", "http://198.51.100.7:1", 1), 0); /* nothing is there */
    site_restart(site, "push.idle_interval=1h");

    RUN("$A pub orders one; URL=http://localhost:$PORT/; push");
    WAIT_INFO("is not a public address");
    RUN("$A group set orders shop push.url=http://0x0a090001:$PORT/");
    WAIT_INFO("10.9.0.1:");
    ck_assert(!site_has_request(site));
    site_restart(site, "push.allow=10.9.0.0/24");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    RUN("$A group set orders shop push.url=http://198.51.100.7:$PORT/");
    site_restart(site, "push.allow=");
    RUN("$A pub orders two");
    TAKE(2, 3, 1);
}
