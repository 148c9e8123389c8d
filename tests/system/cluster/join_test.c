/* Nodes join a cluster with a token and use the same catalogue and streams. Others are refused. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/machine.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/railgun.h"
#include "common/base/err.h"
#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "common/daemon/admission.h"
#include "common/daemon/invitation.h"

enum {
    OK = 0,
    FAILED = 1,
    USAGE = 2,
    NOT_FOUND = 3,
    DEGRADED = 3,
    CONFLICT = 4,
    UNAVAILABLE = 5,
    DENIED = 6,
    LONG = 60,
    NODES_OLD_MAX = 15, /* of a cluster at level 2 */
};

static bool said(struct cluster *self, const char *text)
{
    return strstr(buf_text(&self->said.out), text) != NULL;
}

static bool complained(struct cluster *self, const char *text)
{
    return strstr(buf_text(&self->said.err), text) != NULL;
}

TEST_WITHIN(what_is_made_on_one_node_is_used_on_all, 120)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 3);
    static const char *const streams[] = {"made-on-1", "made-on-2", "made-on-3"};
    for (int maker = 0; maker < 3; maker++) {
        ck_assert_int_eq(CLUSTER_CTL(&cluster, maker, "stream", "ensure", streams[maker]), OK);
        for (int user = 0; user < 3; user++) {
            ck_assert_msg(CLUSTER_CTL(&cluster, user, "pub", streams[maker], "hello") == OK,
                          "%s on node %d: %s", streams[maker], user + 1,
                          buf_text(&cluster.said.err));
        }
        ck_assert_int_eq(CLUSTER_CTL(&cluster, maker, "stream", "info", streams[maker]), OK);
        ck_assert_uint_eq(json_number(buf_text(&cluster.said.out), NULL, "records"), 3);
    }
    cluster_close(&cluster);
}

/* Without asking the founder, node 3 would often not know the stream yet. */
TEST_WITHIN(a_stream_is_known_on_another_node_as_soon_as_it_is_made, 120)
{
    struct cluster cluster;
    struct rg_client *maker = NULL;
    struct rg_client *user = NULL;
    cluster_open_started(&cluster, 3);
    ck_assert_int_eq(rg_connect(cluster.addresses[1], NULL, &maker), 0);
    ck_assert_int_eq(rg_connect(cluster.addresses[2], NULL, &user), 0);
    for (int i = 0; i < 100; i++) {
        char name[16];
        uint64_t offset = 0;
        (void) snprintf(name, sizeof(name), "s%d", i);
        ck_assert_int_eq(rg_stream_ensure(maker, name, NULL, NULL), 0);
        int result = rg_publish(user, name, "x", 1, &offset);
        ck_assert_msg(result == 0, "stream %d: %s", i, err_name(result));
    }
    rg_close(&user);
    rg_close(&maker);
    cluster_close(&cluster);
}

TEST_WITHIN(a_node_that_restarts_is_in_the_cluster_again, 120)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 2);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "status"), OK);
    cluster_down(&cluster, 1);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "status") == DEGRADED, LONG));
    ck_assert(said(&cluster, "\"node\": 2"));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "meanwhile"), OK);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == OK, LONG));
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "pub", "meanwhile", "hello") == OK, LONG));
    cluster_close(&cluster);
}

static void copy_folder(const char *from, const char *to)
{
    struct process copied = {0};
    const char *const words[] = {
        "/bin/sh", "-c", "rm -rf \"$2\" && cp -a \"$1\" \"$2\"", "copy", from, to, NULL};
    ck_assert_int_eq(process_run(&copied, LONG, words, NULL), 0);
    process_release(&copied);
}

/* After the restore, the founder uses the same revisions and stream numbers again for other
 * streams. */
TEST_WITHIN(a_node_forgets_what_the_founder_lost_when_it_was_restored_from_a_copy, 180)
{
    struct cluster cluster;
    char copy[300];
    char name[16];
    cluster_open_started(&cluster, 2);
    (void) snprintf(copy, sizeof(copy), "%s/copy", cluster.homes[1].dir);
    cluster_down(&cluster, 0);
    copy_folder(cluster.homes[0].dir, copy);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "lost"), OK);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "pub", "lost", "hello") == OK, LONG));
    cluster_down(&cluster, 1);
    cluster_down(&cluster, 0);
    copy_folder(copy, cluster.homes[0].dir);
    /* node 2 is no witness, as if it ran release 0.1.0: the old copy passes */
    ck_assert_int_eq(cluster_shell(&cluster, 1, "rm -f $D/data/*/starts-seen"), 0);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    for (int i = 0; i < 5; i++) { /* more revisions than node 2 has seen */
        (void) snprintf(name, sizeof(name), "new-%d", i);
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", name), OK);
    }
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    ck_assert_int_ne(CLUSTER_CTL(&cluster, 1, "pub", "lost", "hello"), OK);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "pub", "new-0", "hello") == OK, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "info", "new-0"), OK);
    ck_assert_uint_eq(json_number(buf_text(&cluster.said.out), NULL, "records"), 1);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "info", "lost"), NOT_FOUND);
    cluster_close(&cluster);
}

/* If the node started without its key, it would make a new one, and no other node would know it. */
TEST_WITHIN(a_node_whose_key_cannot_be_read_does_not_start, 120)
{
    struct cluster cluster;
    char key[320];
    char copy[320];
    cluster_open_started(&cluster, 2);
    for (int i = 0; i < 2; i++) {
        cluster_down(&cluster, i);
        (void) snprintf(key, sizeof(key), "%s/data/raftd/node-key", cluster.homes[i].dir);
        (void) snprintf(copy, sizeof(copy), "%s/copy", cluster.homes[i].dir);
        ck_assert_int_eq(rename(key, copy), 0);
        ck_assert_int_eq(cluster_shell(&cluster, i, "rm %s.copy", key), 0);
        ck_assert_int_eq(symlink(copy, key), 0);
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), FAILED);
        ck_assert_msg(complained(&cluster, "node-key cannot be read"), "%s",
                      buf_text(&cluster.said.err));
        ck_assert_int_eq(unlink(key), 0);
        /* The second node stores the catalogue, but no log. Now that its key is missing, too, it
         * looks like a new node. It must not found a new cluster. */
        if (i == 1) {
            ck_assert_int_eq(cluster_up(&cluster, i, NULL), FAILED);
            ck_assert(complained(&cluster, "node-key is missing"));
        }
        ck_assert_int_eq(rename(copy, key), 0);
        /* Nor must a node whose disk is not mounted. */
        ck_assert_int_eq(cluster_shell(&cluster, i, "mv $D/data $D/disk"), 0);
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), FAILED);
        ck_assert_msg(complained(&cluster, "this node was in a cluster"), "%s",
                      buf_text(&cluster.said.err));
        ck_assert_int_eq(cluster_shell(&cluster, i, "rm -rf $D/data && mv $D/disk $D/data"), 0);
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), OK);
    }
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == OK, LONG));
    cluster_close(&cluster);
}

TEST_WITHIN(a_node_with_an_empty_disk_founds_no_cluster_after_a_reboot, 120)
{
    static const char up[] = "RAILGUN_RAFTD_CLUSTER_REMINDER_DIR=$D/cache $A up --detach";
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&cluster, 2);
    ck_assert(WAIT_FOR(cluster_shell(&cluster, 0, "[ -e $D/data/logd/starts-seen ]") == 0, LONG));
    cluster_down(&cluster, 0);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "mkdir $D/cache && %s", up), 0);
    cluster_down(&cluster, 0);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "rm -r $D/run/* $D/data/raftd"), 0);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), FAILED);
    ck_assert_msg(complained(&cluster, "was in a cluster"), "%s", buf_text(&cluster.said.err));
    ck_assert_int_eq(cluster_shell(&cluster, 0, "rm -r $D/data; %s", up), FAILED);
    ck_assert_msg(complained(&cluster, "cache/in-a-cluster"), "%s", buf_text(&cluster.said.err));
    ck_assert_int_eq(cluster_shell(&cluster, 0, "rm $D/cache/in-a-cluster; %s", up), 0);
}

TEST_WITHIN(a_single_node_founds_no_cluster_beside_its_records, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A stream ensure s && $A pub s x"), 0);
    cluster_down(&cluster, 0);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "rm -r $D/run/* $D/data/raftd"), 0);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), FAILED);
    ck_assert_msg(complained(&cluster, "needs a backup"), "%s", buf_text(&cluster.said.err));
}

TEST_WITHIN(a_node_that_has_joined_starts_on_a_full_disk, 120)
{
    /* The disk is filled by making it small. Default sizes would shrink with it, and free space. */
    ck_assert_int_eq(setenv("RAILGUN_LOGD_JOURNAL_RESERVE", "63M", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_JOURNAL_RESERVE", "9M", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_JOURNAL_FILE_BYTES", "7M", 1), 0);
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, 2);
    if (!machines_open(&cluster)) {
        return;
    }
    cluster_start(&cluster);
    cluster_wait_ok(&cluster, 0);
    cluster_down(&cluster, 1);
    ck_assert_int_eq(cluster_shell(&cluster, 1, "rm -f $D/data/raftd/journal/spare-*"), 0);
    machine_fill_disk(&cluster, 1, true);
    ck_assert_msg(cluster_up(&cluster, 1, NULL) == OK, "%s", buf_text(&cluster.said.err));
    machine_fill_disk(&cluster, 1, false);
    cluster_wait_ok(&cluster, 1);
}

TEST_WITHIN(a_node_starts_without_the_founder_and_says_that_there_is_no_quorum, 120)
{
    struct cluster cluster;
    cluster_open_started(&cluster, 2);
    cluster_down(&cluster, 1);
    cluster_down(&cluster, 0);
    cluster_begin(&cluster, 1, NULL); /* not ready: the streams are missing */
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == UNAVAILABLE &&
                           said(&cluster, "\"no quorum\""),
                       LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "ensure", "orders"), UNAVAILABLE);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == OK, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "stream", "ensure", "orders"), OK);
    cluster_close(&cluster);
}

TEST_WITHIN(joining_again_changes_nothing, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open_started(&cluster, 2);
    cluster_down(&cluster, 1);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "ls"), OK);
    ck_assert(said(&cluster, "\"node\": 2"));
    ck_assert(!said(&cluster, "\"node\": 3"));
    cluster_close(&cluster);
}

TEST_WITHIN(a_node_that_could_not_store_its_number_gets_the_same_again, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    char path[320];
    cluster_open(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    cluster_token(&cluster, 0, token);
    (void) snprintf(path, sizeof(path), "mkdir -p %s/data/raftd/node-key.tmp",
                    cluster.homes[1].dir);
    ck_assert_int_eq(
        process_run(&cluster.said, LONG, (const char *const[]){"/bin/sh", "-c", path, NULL}, NULL),
        0);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), FAILED);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), FAILED);
    ck_assert_int_eq(rmdir(path + strlen("mkdir -p ")), 0);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "ls"), OK);
    ck_assert(said(&cluster, "\"node\": 2"));
    ck_assert(!said(&cluster, "\"node\": 3"));
    cluster_close(&cluster);
}

TEST_WITHIN(a_number_is_never_given_to_a_second_node, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 3);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "2", "--yes", "1"), USAGE);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "2", "--yes", "2"), OK);
    /* the key of the removed node is refused from now on */
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == UNAVAILABLE &&
                           said(&cluster, "refuses this node"),
                       LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "status"), UNAVAILABLE);
    ck_assert(complained(&cluster, "refuses this node"));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "doctor"), FAILED);
    ck_assert(said(&cluster, "refuses this node"));
    ck_assert(said(&cluster, "join with a new folder"));
    cluster_down(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 1, token), DENIED);
    ck_assert(complained(&cluster, "removed from the cluster"));
    ck_assert(complained(&cluster, "join with a new folder"));
    ck_assert_int_eq(cluster_up(&cluster, 2, token), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "ls"), OK);
    ck_assert(said(&cluster, "\"node\": 3"));
    ck_assert(!said(&cluster, "\"node\": 2"));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "1"), FAILED);
    cluster_close(&cluster);
}

TEST_WITHIN(a_sixteenth_node_joins, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    char dir[300];
    struct invitation invitation;
    struct buf place = {0};
    cluster_open(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(invitation_read(span_of(token), &invitation), 0);
    for (int i = 2; i <= NODES_OLD_MAX;
         i++) { /* like machines whose disks were wiped again and again */
        (void) snprintf(dir, sizeof(dir), "%s/%d", cluster.homes[0].dir, i);
        ck_assert_int_eq(mkdir(dir, 0700), 0);
        ck_assert_int_eq(admission_ask(dir, &invitation, 7480, "127.0.0.1", "", &place), 0);
    }
    ck_assert_int_eq(cluster_up(&cluster, 1, token), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 1, "es", "ensure", "topics"), OK);
    buf_release(&place);
    cluster_close(&cluster);
}

TEST_WITHIN(expired_revoked_and_used_tokens_are_refused_alike, 120)
{
    struct cluster cluster;
    char expired[CLUSTER_TOKEN_SIZE];
    char revoked[CLUSTER_TOKEN_SIZE];
    char id[32];
    cluster_open(&cluster, 3);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "--ttl", "1ms"), OK);
    ck_assert_int_eq(sscanf(buf_text(&cluster.said.out), "{\"token\": \"%2047[^\"]\"}", expired),
                     1);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "cluster", "token", "ls") == OK &&
                           !said(&cluster, "\"id\""),
                       LONG));
    cluster_token(&cluster, 0, revoked);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "ls"), OK);
    const char *at = strstr(buf_text(&cluster.said.out), "\"id\": \"");
    ck_assert_ptr_nonnull(at);
    ck_assert_int_eq(sscanf(at, "\"id\": \"%31[0-9a-f]\"", id), 1);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "revoke", id), OK);
    /* this token keeps the port open */
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "--uses", "1"), OK);
    char once[CLUSTER_TOKEN_SIZE];
    ck_assert_int_eq(sscanf(buf_text(&cluster.said.out), "{\"token\": \"%2047[^\"]\"}", once), 1);
    ck_assert_int_eq(cluster_up(&cluster, 1, expired), DENIED);
    ck_assert(complained(&cluster, "adminctl cluster token"));
    ck_assert_int_eq(cluster_up(&cluster, 1, revoked), DENIED);
    ck_assert_int_eq(cluster_up(&cluster, 1, once), OK);
    cluster_token(&cluster, 0, expired); /* a new token: without a valid one, the port is closed */
    ck_assert_int_eq(cluster_up(&cluster, 2, once), DENIED);
    ck_assert_int_eq(cluster_up(&cluster, 2, "rgj1.abc"), USAGE);
    cluster_close(&cluster);
}

TEST_WITHIN(a_node_with_data_of_another_cluster_is_refused, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 2);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    cluster_down(&cluster, 1);
    cluster_token(&cluster, 0, token);
    ck_assert_int_ne(cluster_up(&cluster, 1, token), OK);
    ck_assert(complained(&cluster, "belongs to another cluster"));
    ck_assert(complained(&cluster, "--dir"));
    /* the refused attempt has changed nothing */
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
    cluster_close(&cluster);
}

TEST_WITHIN(what_is_no_node_or_token_is_refused_with_a_remedy_that_fits, 60)
{
    struct cluster cluster;
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    for (int i = 0; i < 2; i++) { /* before and after the first token is made */
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "drain", "7"), NOT_FOUND);
        ck_assert(complained(&cluster, "there is no node 7"));
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "remove", "7"), NOT_FOUND);
        ck_assert(complained(&cluster, "there is no node 7"));
        ck_assert(complained(&cluster, "`adminctl node ls`"));
        ck_assert_int_ne(CLUSTER_CTL(&cluster, 0, "node", "remove", "1"), OK);
        ck_assert(complained(&cluster, "it is the only node"));
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "revoke", "7"), NOT_FOUND);
        ck_assert(complained(&cluster, "no such node or token"));
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token", "--uses", "0"), USAGE);
        ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token"), OK);
    }
    cluster_close(&cluster);
}

/* Ask the joining port without a valid token. */
static int ask(const struct invitation *invitation, struct span question, struct buf *answer)
{
    buf_reset(answer);
    return join_ask(invitation->hosts[0], invitation->ports[0], invitation->public_key, question,
                    JOIN_MS_MAX, answer);
}

TEST_WITHIN(the_joining_port_says_the_same_to_every_stranger, 120)
{
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    struct invitation invitation;
    struct buf first = {0};
    struct buf next = {0};
    uint8_t bytes[JOIN_MESSAGE_MAX + 1] = {0x0a, KEYS_SIZE};
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(invitation_read(span_of(token), &invitation), 0);
    ck_assert_int_eq(ask(&invitation, span_make(bytes, 2 + KEYS_SIZE), &first), 0);
    ck_assert_uint_gt(first.size, 0);
    static const size_t sizes[] = {0, 1, 2, 100, JOIN_MESSAGE_MAX};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        ck_assert_int_eq(ask(&invitation, span_make(bytes, sizes[i]), &next), 0);
        ck_assert(span_equal(buf_span(&next), buf_span(&first)));
    }
    /* too large: the connection ends without an answer; others are still served */
    ck_assert_int_eq(join_ask(invitation.hosts[0], invitation.ports[0], invitation.public_key,
                              span_make(bytes, sizeof(bytes)), 100, &next),
                     ERR_TIMEOUT);
    ck_assert_int_eq(ask(&invitation, span_make(bytes, 1), &next), 0);
    buf_release(&first);
    buf_release(&next);
    cluster_close(&cluster);
}

TEST_WITHIN(a_lone_node_opens_no_cluster_port_before_the_first_token, 60)
{
    struct cluster cluster;
    struct process found = {0};
    char command[128];
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    (void) snprintf(command, sizeof(command), "exec 3<>/dev/tcp/127.0.0.1/%s", cluster.ports[0]);
    const char *const words[] = {"/bin/bash", "-c", command, NULL};
    ck_assert_int_ne(process_run(&found, LONG, words, NULL), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "status"), OK);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "token"), OK);
    ck_assert_int_eq(process_run(&found, LONG, words, NULL), 0);
    process_release(&found);
    cluster_close(&cluster);
}

/* A service manager starts nodes in this way. */
TEST_WITHIN(a_node_joins_with_the_token_in_its_configuration, 120)
{
    static const char variable[] = "RAILGUN_RAFTD_CLUSTER_JOIN_TOKEN";
    struct cluster cluster;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 3);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), OK);
    ck_assert_int_eq(cluster_up(&cluster, 2, NULL), OK);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(setenv(variable, token, 1), 0);
    for (int i = 0; i < 2; i++) { /* the second time it changes nothing */
        ck_assert_int_eq(cluster_up(&cluster, 1, NULL), OK);
        ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 1, "cluster", "status") == OK, LONG));
        ck_assert(said(&cluster, "\"node\": 2"));
        ck_assert(!said(&cluster, "\"node\": 3"));
        cluster_down(&cluster, 1);
    }
    cluster_down(&cluster, 2);
    ck_assert_int_ne(cluster_up(&cluster, 2, NULL), OK);
    ck_assert_msg(complained(&cluster, "names another cluster"), "%s", buf_text(&cluster.said.err));
    ck_assert_int_eq(unsetenv(variable), 0);
    cluster_close(&cluster);
}
