/* Encrypted clients of a real node: a connection string is all they need, while certificates are
 * renewed and authorities change. */
#include "tests/lib/test.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/node.h"
#include "tests/lib/files.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "client/railgun.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/run/address.h"
#include "common/tls/authority.h"
#include "common/tls/tls.h"

enum { LONG = 30, TEXT_SIZE = 200, LIFE_MS = 1000, DAY_MS = 24 * 3600 * 1000 };

/* Make the connection string with the last pin in the output of `cert ls` or `cert rotate`. */
static void make_string(const char *address, struct process *said, char out[TEXT_SIZE])
{
    static const char name[] = "\"pin\": \"";
    const char *found = NULL;
    for (const char *at = buf_text(&said->out); (at = strstr(at, name)) != NULL;) {
        at += strlen(name);
        found = at;
    }
    ck_assert_ptr_nonnull(found);
    (void) snprintf(out, TEXT_SIZE, "railgun://%s/?ca=%.*s", address, PIN_SIZE - 1, found);
}

static void connection_string(const struct node *node, char out[TEXT_SIZE])
{
    struct process said = {0};
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "cert", "ls") == 0 &&
                           strstr(buf_text(&said.out), "pin") != NULL,
                       LONG));
    make_string(node_plain_address(node), &said, out);
    process_release(&said);
}

/* Connect and publish. Returns the result, and the client if that is wanted. */
static int use(const char *text, struct rg_client **ret_client)
{
    struct rg_client *client = NULL;
    int result = rg_connect(text, NULL, &client);
    if (result == 0) {
        result = rg_publish(client, "orders", "hello", 5, NULL);
    }
    if (ret_client != NULL) {
        *ret_client = client;
    } else {
        rg_close(&client);
    }
    return result;
}

TEST_WITHIN(a_client_needs_only_the_connection_string, 60)
{
    char text[TEXT_SIZE];
    char path[4096];
    char line[TEXT_SIZE + 8];
    struct process said = {0};
    struct node *node = NODE_UP();
    connection_string(node, text);
    node_ensure(node, "orders");
    ck_assert_int_eq(use(text, NULL), 0);
    /* adminctl takes a connection string from a file or the environment, but never a token as an
     * argument */
    (void) node_path(node, "string", path);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    (void) fprintf(file, "%s\n", text);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(node_shell(node, &said, "RAILGUN_SERVER=file:$D/string ${A%% *} stream ls"),
                     0);
    (void) snprintf(line, sizeof(line), "railgun://token@%s", text + strlen("railgun://"));
    ck_assert_int_eq(NODE_CTL(node, &said, "--server", line, "stream", "ls"), 2);
    process_release(&said);
    node_down(&node);
}

/* Wait until all certificates that exist now have certainly expired. */
static void wait_for_expiry(void)
{
    uint64_t expired_ms = now_ms() + 2 * LIFE_MS;
    while (now_ms() < expired_ms) {
        (void) deadline_turn(UINT64_MAX);
    }
}

TEST_WITHIN(certificates_are_renewed_before_they_expire, 90)
{
    char text[TEXT_SIZE];
    struct node *node = NODE_UP("frontd tls.lifetime=1s");
    connection_string(node, text);
    node_ensure(node, "orders");
    wait_for_expiry();
    ck_assert(WAIT_FOR(use(text, NULL) == 0, LONG));
    node_down(&node);
}

TEST_WITHIN(a_node_that_was_off_until_its_certificate_expired_needs_no_help, 90)
{
    char text[TEXT_SIZE];
    struct node *node = NODE_UP("frontd tls.lifetime=1s");
    connection_string(node, text);
    node_ensure(node, "orders");
    node_kill_all(node);
    wait_for_expiry();
    node_start_all(node);
    ck_assert(WAIT_FOR(use(text, NULL) == 0, LONG));
    node_down(&node);
}

TEST_WITHIN(old_and_new_connection_strings_work_until_the_old_authority_is_retired, 90)
{
    char old[TEXT_SIZE];
    char new[TEXT_SIZE];
    char pin[PIN_SIZE];
    struct process said = {0};
    struct rg_client *client = NULL;
    struct node *node = NODE_UP();
    connection_string(node, old);
    node_ensure(node, "orders");
    ck_assert_int_eq(use(old, &client), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "cert", "rotate"), 0);
    make_string(node_plain_address(node), &said, new);
    ck_assert_str_ne(old, new);
    ck_assert(WAIT_FOR(use(new, NULL) == 0, LONG));
    ck_assert_int_eq(use(old, NULL), 0);
    node_restart(node, NODE_RAFTD); /* both authorities are kept on disk */
    node_restart(node, NODE_FRONTD);
    ck_assert(WAIT_FOR(use(old, NULL) == 0 && use(new, NULL) == 0, LONG));
    ck_assert(WAIT_FOR(rg_publish(client, "orders", "x", 1, NULL) == 0, LONG));
    (void) snprintf(pin, sizeof(pin), "%s", strstr(new, "ca=") + 3);
    ck_assert_int_eq(NODE_CTL(node, &said, "cert", "retire", pin), 2); /* it is the newest */
    ck_assert(process_complained(&said, "--yes"));
    (void) snprintf(pin, sizeof(pin), "%s", strstr(old, "ca=") + 3);
    ck_assert_int_eq(NODE_CTL(node, &said, "cert", "retire", pin), 0);
    ck_assert(WAIT_FOR(use(old, NULL) == ERR_AUTH_FAILED, LONG));
    ck_assert_int_eq(use(new, NULL), 0);
    /* the client stays connected */
    ck_assert_int_eq(rg_publish(client, "orders", "x", 1, NULL), 0);
    rg_close(&client);
    process_release(&said);
    node_down(&node);
}

TEST_WITHIN(a_new_authority_is_the_newest_though_the_clock_was_ahead, 60)
{
    char path[4096];
    char old[TEXT_SIZE];
    char new[TEXT_SIZE];
    struct process said CLOSED_BY(process_release) = {0};
    struct node *node = NODE_UP();
    connection_string(node, old);
    node_kill(node, NODE_RAFTD);
    /* a file without a checksum, as release 0.2.0 writes it */
    node_expect(node, "cd $D/data/raftd && tail -c +11 authorities.copy > authorities", 0);
    FILE *file = fopen(node_path(node, "data/raftd/authorities", path), "r+e");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fseek(file, -2, SEEK_END), 0); /* it ends with the time of creation */
    ck_assert_int_eq(fputc(0x20, file), 0x20);
    ck_assert_int_eq(fclose(file), 0);
    node_run(node, NODE_RAFTD);
    connection_string(node, new);
    ck_assert_int_eq(NODE_CTL(node, &said, "cert", "rotate"), 0);
    make_string(node_plain_address(node), &said, new);
    ck_assert_str_ne(old, new);
    node_down(&node);
}

TEST_WITHIN(all_nodes_have_the_same_authorities, 180)
{
    char text[TEXT_SIZE];
    char second[TEXT_SIZE];
    char plain[32];
    struct cluster cluster;
    cluster_open_started(&cluster, 2);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cert", "rotate"), 0);
    cluster_plain_address(&cluster, 0, plain);
    make_string(plain, &cluster.said, text);
    cluster_plain_address(&cluster, 1, plain);
    make_string(plain, &cluster.said, second);
    ck_assert(WAIT_FOR(use(text, NULL) == 0, LONG));
    ck_assert(WAIT_FOR(use(second, NULL) == 0, LONG));
    cluster_down(&cluster, 0);
    cluster_kill(&cluster, 1, "frontd-0"); /* the new frontd gets its certificate from node 2 */
    struct rg_client *client = NULL;
    ck_assert(WAIT_FOR(rg_connect(second, NULL, &client) == 0, LONG));
    rg_close(&client);
    cluster_close(&cluster);
}

/* --- a certificate of the operator's own --- */

static void write_file(const struct node *node, const char *name, struct span content)
{
    char path[4096];
    test_write(node_path(node, name, path), content.data, content.size);
}

/* Write two certificates into the node's folder: the certificate of a new authority, and a
 * certificate for `name` that this authority has signed. */
static void make_company(const struct node *node, const char *name, uint64_t life_ms)
{
    struct buf secret = {0};
    struct buf chain = {0};
    struct buf trusted = {0};
    struct authority *authority = NULL;
    char path[4096];
    uint8_t *public_key = NULL;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    ck_assert_int_eq(authority_make(&secret), 0);
    ck_assert_int_eq(authority_open(buf_span(&secret), &authority), 0);
    int size = i2d_PUBKEY(key, &public_key);
    ck_assert_int_eq(
        authority_sign(authority, span_make(public_key, (size_t) size), &name, 1, life_ms, &chain),
        0);
    ck_assert_int_eq(authority_certificate(authority, &trusted), 0);
    write_file(node, "company.pem", buf_span(&trusted));
    write_file(node, "own.pem", buf_span(&chain));
    FILE *file = fopen(node_path(node, "own.key", path), "we");
    ck_assert_int_eq(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
    ck_assert_int_eq(fclose(file), 0);
    OPENSSL_free(public_key);
    EVP_PKEY_free(key);
    authority_close(&authority);
    buf_release(&secret);
    buf_release(&chain);
    buf_release(&trusted);
}

/* Start a node with these certificates, and make the connection string for them. */
static struct node *company_start(uint64_t life_ms, char system[TEXT_SIZE])
{
    char path[4096];
    char setting[4200];
    struct node *node = node_new();
    (void) snprintf(setting, sizeof(setting), "tls.certificate=%s",
                    node_path(node, "own.pem", path));
    node_set(node, NODE_FRONTD, setting);
    (void) snprintf(setting, sizeof(setting), "tls.key=%s", node_path(node, "own.key", path));
    node_set(node, NODE_FRONTD, setting);
    make_company(node, "127.0.0.1", life_ms);
    node_start_all(node);
    node_ensure(node, "orders");
    (void) snprintf(system, TEXT_SIZE, "railgun://%s/?ca=system", node_plain_address(node));
    return node;
}

TEST_WITHIN(a_company_can_use_its_own_certificates, 60)
{
    char text[TEXT_SIZE];
    char path[4096];
    char system[TEXT_SIZE];
    struct node *node = company_start(DAY_MS, system);
    ck_assert_int_eq(use(system, NULL), ERR_AUTH_FAILED); /* the authority is not trusted yet */
    ck_assert_int_eq(setenv("SSL_CERT_FILE", node_path(node, "company.pem", path), 1), 0);
    ck_assert_int_eq(use(system, NULL), 0);
    connection_string(node, text);
    ck_assert_int_eq(use(text, NULL), 0); /* pins work as before */
    node_down(&node);
}

TEST_WITHIN(a_certificate_without_its_key_is_reported, 60)
{
    struct process said CLOSED_BY(process_release) = {0};
    struct node *node CLOSED_BY(node_destroy) = node_new();
    ck_assert_int_eq(
        node_shell(node, &said,
                   "export RAILGUN_FRONTD_TLS_CERTIFICATE=$D/own.pem; "
                   "${A%% *} up --detach --port 0 --dir $D/other 2>&1 | grep tls.key || exit 7; "
                   "touch $D/own.pem; "
                   "mkdir -p $D/etc; echo 'tls = { key = \"$NODE_DIR/own.key\"; };' > "
                   "$D/etc/frontd.conf; ${A%% *} --dir $D doctor | grep 'tls.key: cannot read'"),
        0);
}

TEST_WITHIN(a_start_with_a_certificate_that_cannot_be_used_fails, 60)
{
    struct node *node CLOSED_BY(node_destroy) = node_new();
    node_expect(
        node,
        "export RAILGUN_FRONTD_TLS_CERTIFICATE=$D/own.pem RAILGUN_FRONTD_TLS_KEY=$D/own.key; "
        "${A%% *} up --detach --port 0 --dir $D/other 2> $D/said; code=$?; "
        "${A%% *} down --dir $D/other && [ $code = 1 ] && "
        "grep 'the node runs, but the certificate cannot be used' $D/said",
        0);
}

static bool health_blames_certificate(const struct node *node)
{
    struct process said CLOSED_BY(process_release) = {0};
    (void) NODE_CTL(node, &said, "cluster", "status"); /* this node has no tierd, so it is not ok */
    return strstr(buf_text(&said.out), "certificate_unusable") != NULL &&
           strstr(buf_text(&said.out), "own.pem expired at") != NULL;
}

TEST_WITHIN(an_expired_certificate_is_replaced_without_a_restart, 60)
{
    char path[4096];
    char system[TEXT_SIZE];
    struct process said = {0};
    struct node *node = company_start(0, system);
    ck_assert_int_eq(setenv("SSL_CERT_FILE", node_path(node, "company.pem", path), 1), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "--server", system, "stream", "ls"), 6);
    ck_assert_ptr_nonnull(strstr(buf_text(&said.err), "check the clocks")); /* CAUSE_EXPIRED */
    ck_assert(node_logged(node, NODE_FRONTD, "own.pem expired at"));
    ck_assert(!node_logged(node, NODE_FRONTD, "is in use"));
    ck_assert(WAIT_FOR(health_blames_certificate(node), LONG));
    make_company(node, "127.0.0.1", DAY_MS);
    ck_assert(WAIT_FOR(use(system, NULL) == 0, LONG));
    ck_assert(WAIT_FOR(!health_blames_certificate(node), LONG));
    ck_assert(node_logged(node, NODE_FRONTD, "is in use"));
    ck_assert(node_logged(node, NODE_FRONTD, "expires soon"));
    process_release(&said);
    node_down(&node);
}

TEST_WITHIN(a_client_goes_on_with_a_node_that_it_knows_only_by_its_address, 180)
{
    char path[4096];
    char text[TEXT_SIZE];
    struct cluster cluster;
    struct rg_client *client = NULL;
    struct node *files CLOSED_BY(node_destroy) = node_new();
    make_company(files, "localhost", DAY_MS);
    ck_assert_int_eq(setenv("SSL_CERT_FILE", node_path(files, "company.pem", path), 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_TLS_CERTIFICATE", node_path(files, "own.pem", path), 1),
                     0);
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_TLS_KEY", node_path(files, "own.key", path), 1), 0);
    cluster_open_started(&cluster, 3);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    cluster_wait_ok(&cluster, 0);
    (void) snprintf(text, sizeof(text), "railgun://localhost:%u/?ca=system",
                    cluster_client_port(&cluster, 0));
    ck_assert_int_eq(use(text, &client), 0);
    cluster_down(&cluster, 0);
    ck_assert(WAIT_FOR(rg_publish(client, "orders", "x", 1, NULL) == 0, LONG));
    rg_close(&client);
    cluster_close(&cluster);
}

/* --- names --- */

/* The result of a handshake by a client that knows the node as `host`. */
static int shake_as(const struct node *node, const char *host)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    struct tls_context *context CLOSED_BY(tls_context_free) = NULL;
    struct tls *tls CLOSED_BY(tls_close) = NULL;
    union address address;
    socklen_t length = 0;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(address_parse("127.0.0.1", node_port(node), &address, &length), 0);
    ck_assert_int_eq(connect(fd, &address.any, length), 0);
    ck_assert_int_eq(tls_client_new("system", &context), 0);
    ck_assert_int_eq(tls_connect(context, fd, host, &tls), 0);
    int result = ERR_AGAIN;
    while (result == ERR_AGAIN && !tls_is_open(tls)) {
        ck_assert(
            test_in_time(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, LONG * 1000) == 1));
        result = tls_receive(tls, room, sizeof(room), &size);
    }
    ck_assert_int_eq(close(fd), 0);
    return tls_is_open(tls) ? 0 : result;
}

TEST_WITHIN(the_certificate_of_the_cluster_has_the_advertised_names, 60)
{
    char path[4096];
    char text[TEXT_SIZE];
    struct process said CLOSED_BY(process_release) = {0};
    struct node *node =
        NODE_UP("frontd listen.advertise=[fd00::7]:17470", "raftd cluster.advertise=n1.example");
    connection_string(node, text);
    ck_assert_int_eq(NODE_CTL(node, &said, "user", "add", "shop", "--role", "read"), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&said.out), "@[fd00::7]:17470/"));
    ck_assert_int_eq(node_shell(node, &said, "$A cert ca > $D/ca.pem"), 0);
    ck_assert_int_eq(setenv("SSL_CERT_FILE", node_path(node, "ca.pem", path), 1), 0);
    ck_assert_int_eq(shake_as(node, "fd00::7"), 0);
    ck_assert_int_eq(shake_as(node, "n1.example"), 0);
    ck_assert_int_eq(shake_as(node, "n2.example"), ERR_AUTH_FAILED);
    node_down(&node);
}
