/* accounts: the owner of a connection's other end, and the members of the node's group. */
#include "common/run/accounts.h"

#include <unistd.h>

#include "common/run/address.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"

enum { STRANGER = 54321 };

struct pair {
    int client;
    int server;
};

/* Returns false if the machine lacks one of the addresses. */
static bool pair_open(const char *listen_at, const char *connect_to, struct pair *ret_pair)
{
    union address address;
    socklen_t size = 0;
    ck_assert_int_eq(address_parse(listen_at, 0, &address, &size), 0);
    LOCAL_FD(listener, address_socket(&address, 0));
    if (listener < 0 || bind(listener, &address.any, size) != 0) {
        return false;
    }
    ck_assert(listen(listener, 1) == 0 && getsockname(listener, &address.any, &size) == 0);
    ck_assert_int_eq(address_parse(connect_to, address_port(&address), &address, &size), 0);
    ret_pair->client = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (ret_pair->client < 0) {
        return false;
    }
    ck_assert_int_eq(connect(ret_pair->client, &address.any, size), 0);
    ret_pair->server = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    ck_assert_int_ge(ret_pair->server, 0);
    return true;
}

static void expect_owner(int fd, uid_t uid)
{
    const struct peer_account peers[] = {accounts_peer(fd), accounts_peer_by_proc(fd)};
    for (size_t i = 0; i < 2; i++) {
        ck_assert(peers[i].is_local && peers[i].is_known);
        ck_assert_uint_eq(peers[i].uid, uid);
        ck_assert(accounts_admit(ACCOUNTS_OWN, peers[i]) == (uid == geteuid()));
        ck_assert(accounts_admit(ACCOUNTS_MACHINE, peers[i]));
    }
}

TEST(the_owner_of_a_socket_is_found_with_both_families)
{
    static const char *const ends[][2] = {{"127.0.0.1", "127.0.0.1"},
                                          {"127.0.0.1", "::ffff:127.0.0.1"},
                                          {"0.0.0.0", "127.0.0.2"},
                                          {"::", "127.0.0.1"},
                                          {"::1", "::1"}};
    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        struct pair pair;
        if (!pair_open(ends[i][0], ends[i][1], &pair)) {
            ck_assert_uint_ne(i, 0);
            continue;
        }
        expect_owner(pair.server, geteuid());
        ck_assert_int_eq(shutdown(pair.client, SHUT_WR), 0);
        expect_owner(pair.server, geteuid());
        if (fchown(pair.client, STRANGER, (gid_t) -1) == 0) { /* only root may */
            expect_owner(pair.server, STRANGER);
        }
        ck_assert(close(pair.client) == 0 && close(pair.server) == 0);
    }
}

TEST(a_socket_that_was_closed_or_reset_does_not_count_as_roots)
{
    for (int resets = 0; resets < 2; resets++) {
        const struct linger linger = {.l_onoff = resets};
        struct pair pair;
        char byte = 0;
        ck_assert(pair_open("127.0.0.1", "127.0.0.1", &pair));
        ck_assert(setsockopt(pair.client, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)) == 0);
        ck_assert_int_eq(close(pair.client), 0);
        ck_assert_int_le(read(pair.server, &byte, 1), 0);
        ck_assert(!accounts_admit(ACCOUNTS_OWN, accounts_peer(pair.server)));
        ck_assert(!accounts_admit(ACCOUNTS_OWN, accounts_peer_by_proc(pair.server)));
        ck_assert_int_eq(close(pair.server), 0);
    }
}

TEST(a_client_on_another_machine_gets_in_only_if_everybody_does)
{
    const struct peer_account remote = {0};
    ck_assert(!accounts_admit(ACCOUNTS_OWN, remote));
    ck_assert(!accounts_admit(ACCOUNTS_MACHINE, remote));
    ck_assert(accounts_admit(ACCOUNTS_ANYWHERE, remote));
}

TEST(a_group_counts_unless_accounts_get_it_by_default)
{
    static const char passwd[] = "railgun:x:900:900::/:/bin/sh\n"
                                 "helper:x:901:900::/:/bin/sh\n"
                                 "ann:x:1000:100::/:/bin/sh\n"
                                 "bob:x:1001:100::/:/bin/sh\n"
                                 "cleo:x:1002:500::/:/bin/sh\n"
                                 "dan:x:1003:500::/:/bin/sh\n"
                                 "eve:x:1004:65534::/:/bin/sh\n";
    static const char group[] = "users:x:100:ann,bob\n"
                                "students:x:500:bob\n"
                                "railgun:x:900:ann,cleopatra\n"
                                "nogroup:x:65534:\n";
    static const struct {
        uid_t node;
        gid_t group;
        uid_t client;
        bool is_member;
    } cases[] = {
        {900, 900, 1000, true},    /* listed */
        {900, 900, 901, true},     /* its primary group */
        {900, 900, 1002, false},   /* a longer name is listed */
        {900, 900, 4000, false},   /* no such account */
        {1000, 100, 1001, false},  /* users */
        {900, 65534, 1004, false}, /* nogroup */
        {1002, 500, 1003, false},  /* both have the site's primary group */
        {1002, 500, 1001, true},   /* listed there */
        {900, 500, 1003, true},    /* the node was started with this group on purpose */
    };
    const char *etc = test_folder();
    ck_assert_int_eq(fs_make_dirs(etc), 0);
    LOCAL_FD(dir_fd, fs_open_dir(etc));
    ck_assert_int_eq(fs_write_file(NULL, dir_fd, "passwd", span_of(passwd)), 0);
    ck_assert_int_eq(fs_write_file(NULL, dir_fd, "group", span_of(group)), 0);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct accounts_node node = {cases[i].node, cases[i].group, etc};
        ck_assert_msg(accounts_is_member(&node, cases[i].client) == cases[i].is_member, "%zu", i);
    }
}
