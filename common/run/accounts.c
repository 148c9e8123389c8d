/* accounts: see the header. Owns nothing. Must never take a socket without an owner for root's: the
 * kernel reports the user ID 0 for sockets that were closed. */
#include "common/run/accounts.h"

#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/run/address.h"
#include "common/store/fs.h"

enum {
    OVERFLOW_ID = 65534, /* nobody and nogroup; also what a user namespace shows for unmapped IDs */
    USERS_GID = 100,
    LINE_SIZE = 256,
    ENDPOINT_SIZE = 48,
    ACCOUNT_NAME_SIZE = 256,
};

/* --- the owner of a socket --- */

/* A connection, as the client's socket has it. */
struct ends {
    union address client;
    union address server;
};

/* Write an IPv4 address as one, even if an IPv6 socket has reported it. */
static void unmap(union address *address)
{
    const struct sockaddr_in6 in6 = address->in6;
    if (address->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&in6.sin6_addr)) {
        address->in = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = in6.sin6_port};
        memcpy(&address->in.sin_addr, in6.sin6_addr.s6_addr + 12, sizeof(address->in.sin_addr));
    }
}

/* Returns false if the connection was reset. */
static bool read_ends(int fd, struct ends *ret_ends)
{
    socklen_t sizes[2] = {sizeof(ret_ends->client), sizeof(ret_ends->server)};
    *ret_ends = (struct ends){0};
    if (getpeername(fd, &ret_ends->client.any, &sizes[0]) != 0 ||
        getsockname(fd, &ret_ends->server.any, &sizes[1]) != 0) {
        return false;
    }
    unmap(&ret_ends->client);
    unmap(&ret_ends->server);
    return true;
}

/* The address in network byte order. With `as_ipv6`, an IPv4 address is mapped. */
static void put_words(const union address *address, bool as_ipv6, uint32_t words[4])
{
    if (address->any.sa_family == AF_INET6) {
        memcpy(words, &address->in6.sin6_addr, sizeof(address->in6.sin6_addr));
    } else if (as_ipv6) {
        words[2] = htonl(0xffff);
        words[3] = address->in.sin_addr.s_addr;
    } else {
        words[0] = address->in.sin_addr.s_addr;
    }
}

/* Returns false if the kernel has not described the client's socket. */
static bool ask_netlink(const struct ends *ends, struct peer_account *peer)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {
        {.nlmsg_len = sizeof(request),
         .nlmsg_type = SOCK_DIAG_BY_FAMILY,
         .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = (uint8_t) ends->client.any.sa_family,
         .sdiag_protocol = IPPROTO_TCP,
         .idiag_states = UINT32_MAX,
         .id = {.idiag_sport = htons(address_port(&ends->client)),
                .idiag_dport = htons(address_port(&ends->server)),
                .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } reply = {0};
    struct sockaddr_nl sender = {0};
    socklen_t size = sizeof(sender);
    put_words(&ends->client, false, request.body.id.idiag_src);
    put_words(&ends->server, false, request.body.id.idiag_dst);
    /* The kernel answers within the call of send. The attributes after the reply are cut off. */
    LOCAL_FD(fd, socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
    if (fd < 0 || send(fd, &request, sizeof(request), 0) < 0 ||
        recvfrom(fd, &reply, sizeof(reply), 0, (struct sockaddr *) &sender, &size) !=
            (ssize_t) sizeof(reply) ||
        sender.nl_pid != 0 || reply.head.nlmsg_type != SOCK_DIAG_BY_FAMILY) {
        return false;
    }
    /* Without such a connection, the kernel describes a socket that listens on the client's port. */
    peer->is_known = reply.body.idiag_state != TCP_LISTEN && reply.body.idiag_inode != 0;
    peer->uid = reply.body.idiag_uid;
    return true;
}

/* An address as /proc/net/tcp or tcp6 shows it. */
static void format_endpoint(const union address *address, bool as_ipv6, char out[ENDPOINT_SIZE])
{
    uint32_t words[4] = {0};
    size_t size = 0;
    put_words(address, as_ipv6, words);
    for (size_t i = 0; i < (as_ipv6 ? 4 : 1); i++) {
        size += (size_t) snprintf(out + size, ENDPOINT_SIZE - size, "%08X", words[i]);
    }
    (void) snprintf(out + size, ENDPOINT_SIZE - size, ":%04X", address_port(address));
}

static struct span take_column(struct span *line)
{
    *line = text_trim(*line);
    return str_take(line, ' ');
}

/* Search one table. Its columns: number, both ends, state, queues, timer, retransmits, uid, timeout
 * and inode. */
static void search_table(const struct ends *ends, bool is_ipv6, struct peer_account *peer)
{
    enum { CLIENT = 1, SERVER = 2, UID = 7, INODE = 9, COLUMNS };
    char client[ENDPOINT_SIZE];
    char server[ENDPOINT_SIZE];
    char line[LINE_SIZE];
    FILE *table = fopen(is_ipv6 ? "/proc/self/net/tcp6" : "/proc/self/net/tcp", "re");
    if (table == NULL) {
        return;
    }
    format_endpoint(&ends->client, is_ipv6, client);
    format_endpoint(&ends->server, is_ipv6, server);
    while (!peer->is_known && fgets(line, sizeof(line), table) != NULL) {
        struct span rest = span_of(line);
        struct span columns[COLUMNS];
        uint64_t uid = 0;
        for (size_t i = 0; i < COLUMNS; i++) {
            columns[i] = take_column(&rest);
        }
        peer->is_known = span_is(columns[CLIENT], client) && span_is(columns[SERVER], server) &&
                         str_to_u64(columns[UID], &uid) == 0 && !span_is(columns[INODE], "0");
        peer->uid = (uid_t) uid;
    }
    (void) fclose(table); /* it was only read */
}

/* Slow, because it reads all connections. A client with an IPv6 socket may connect over IPv4. */
static void ask_proc(const struct ends *ends, struct peer_account *peer)
{
    if (ends->client.any.sa_family == AF_INET) {
        search_table(ends, false, peer);
    }
    search_table(ends, true, peer);
}

/* Could this ID stand for any account that the user namespace of this process does not map? */
static bool may_be_unmapped(uid_t uid)
{
    enum { MAP_SIZE_MAX = 16 << 10 };
    LOCAL_BUF(text);
    uint64_t overflow = OVERFLOW_ID;
    if (uid == 0) {
        return false;
    }
    if (fs_read_file(AT_FDCWD, "/proc/sys/kernel/overflowuid", LINE_SIZE, &text) == 0) {
        (void) str_to_u64(text_trim(buf_span(&text)), &overflow); /* else the default stays */
    }
    buf_reset(&text);
    return uid == overflow &&
           (fs_read_file(AT_FDCWD, "/proc/self/uid_map", MAP_SIZE_MAX, &text) != 0 ||
            strstr(buf_text(&text), " 4294967295\n") == NULL);
}

static struct peer_account find_peer(int fd, bool may_use_netlink)
{
    struct ends ends;
    if (!read_ends(fd, &ends) || !address_is_loopback(&ends.client)) {
        return (struct peer_account){0};
    }
    struct peer_account peer = {.is_local = true};
    if (!may_use_netlink || !ask_netlink(&ends, &peer)) {
        ask_proc(&ends, &peer);
    }
    /* After a reset, another program's connection may have got the same two ends. */
    peer.is_known = peer.is_known && read_ends(fd, &ends) && !may_be_unmapped(peer.uid);
    return peer;
}

struct peer_account accounts_peer(int fd)
{
    return find_peer(fd, true);
}

struct peer_account accounts_peer_by_proc(int fd)
{
    return find_peer(fd, false);
}

struct peer_account accounts_self(void)
{
    return (struct peer_account){.is_local = true, .is_known = true, .uid = geteuid()};
}

/* --- the node's group --- */

struct login {
    char name[ACCOUNT_NAME_SIZE]; /* empty: the file passwd does not have the account */
    gid_t gid;
};

static struct login find_login(const char *etc, uid_t uid)
{
    struct login login = {0};
    FILE *file = fopen(STR_FORMAT(PATH_MAX, "%s/passwd", etc), "re");
    if (file == NULL) {
        return login;
    }
    const struct passwd *entry = NULL;
    do {
        entry = fgetpwent(file);
    } while (entry != NULL && entry->pw_uid != uid);
    if (entry != NULL && str_copy(login.name, sizeof(login.name), span_of(entry->pw_name)) == 0) {
        login.gid = entry->pw_gid;
    }
    (void) fclose(file); /* it was only read */
    return login;
}

struct node_group {
    bool is_default; /* accounts get it without anybody's decision */
    bool is_shared;  /* it is the primary group of the node's account, but not made for it */
    bool lists_name;
};

static struct node_group find_group(const struct accounts_node *node, const char *name)
{
    const struct login own = find_login(node->etc, node->uid);
    struct node_group group = {
        .is_default = node->gid == USERS_GID || node->gid == OVERFLOW_ID,
        .is_shared = own.name[0] == '\0' ? node->gid != node->uid : own.gid == node->gid,
    };
    FILE *file = fopen(STR_FORMAT(PATH_MAX, "%s/group", node->etc), "re");
    if (file == NULL) {
        return group;
    }
    for (const struct group *entry = NULL; (entry = fgetgrent(file)) != NULL;) {
        if (entry->gr_gid != node->gid) {
            continue;
        }
        group.is_default |= text_is_among(span_of(entry->gr_name), "users nogroup nobody");
        group.is_shared &= strcmp(entry->gr_name, own.name) != 0;
        for (char *const *member = entry->gr_mem; *member != NULL; member++) {
            group.lists_name |= strcmp(*member, name) == 0;
        }
    }
    (void) fclose(file); /* it was only read */
    return group;
}

bool accounts_is_member(const struct accounts_node *node, uid_t uid)
{
    const struct login login = find_login(node->etc, uid);
    if (login.name[0] == '\0') {
        return false;
    }
    const struct node_group group = find_group(node, login.name);
    return !group.is_default && (group.lists_name || (login.gid == node->gid && !group.is_shared));
}

static struct accounts_node this_node(void)
{
    return (struct accounts_node){.uid = geteuid(), .gid = getegid(), .etc = "/etc"};
}

mode_t accounts_socket_mode(void)
{
    const struct accounts_node node = this_node();
    return find_group(&node, "").is_default ? 0600 : 0660;
}

/* --- the decision --- */

bool accounts_admit(enum accounts_scope scope, struct peer_account peer)
{
    if (scope == ACCOUNTS_ANYWHERE || (scope == ACCOUNTS_MACHINE && peer.is_local)) {
        return true;
    }
    const struct accounts_node node = this_node();
    return peer.is_known &&
           (peer.uid == 0 || peer.uid == node.uid || accounts_is_member(&node, peer.uid));
}
