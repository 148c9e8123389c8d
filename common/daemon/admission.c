/* admission: see the header. Owns nothing. */
#include "common/daemon/admission.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/join.h"
#include "common/bus/keys.h"
#include "common/daemon/nodes.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

enum {
    CONNECT_MS = 2000,
    TRIES = 3, /* tries for each node, because it may close the connection before it answers */
    /* A member that had this address and has lost its power seems to run for some seconds more. */
    TAKEN_TRIES = 5,
    TAKEN_PAUSE_MS = 1000,
};

/* --- the network --- */

/* Connect within the time limit. Returns a socket, or -1 with errno. */
static int connect_to(const struct addrinfo *address)
{
    int error = 0;
    socklen_t size = sizeof(error);
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && connect(fd, address->ai_addr, address->ai_addrlen) != 0) {
        struct pollfd wait = {.fd = fd, .events = POLLOUT};
        error = errno;
        if (error == EINPROGRESS) {
            error = poll(&wait, 1, CONNECT_MS) <= 0 ? ETIMEDOUT : 0;
        }
        if (error == 0) {
            /* cannot fail: the socket is valid */
            (void) getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
        }
        if (error != 0) {
            (void) close(fd);
            errno = error;
            return -1;
        }
    }
    return fd;
}

int admission_reach(const char *host, uint16_t port, char ret_ours[CLUSTER_HOST_SIZE])
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    struct sockaddr_storage ours;
    socklen_t size = sizeof(ours);
    if (getaddrinfo(host, STR_FORMAT(8, "%u", port), &hints, &found) != 0) {
        return EHOSTUNREACH;
    }
    int fd = -1;
    for (const struct addrinfo *at = found; at != NULL && fd < 0; at = at->ai_next) {
        fd = connect_to(at);
    }
    int error = fd < 0 ? errno : 0;
    freeaddrinfo(found);
    if (fd >= 0) {
        if (getsockname(fd, (struct sockaddr *) &ours, &size) != 0 ||
            getnameinfo((struct sockaddr *) &ours, size, ret_ours, CLUSTER_HOST_SIZE, NULL, 0,
                        NI_NUMERICHOST) != 0) {
            error = EADDRNOTAVAIL;
        }
        (void) close(fd);
    }
    return error;
}

/* Ask one host of the token. Returns 0 and the identity, an error of the cluster, or
 * ERR_TIMEOUT. */
static int ask_host(const struct invitation *invitation, size_t place,
                    struct cluster_identity *identity)
{
    const char *host = invitation->hosts[place];
    LOCAL_BUF(part);
    LOCAL_BUF(question);
    LOCAL_BUF(text);
    LOCAL_MESSAGE(Railgun__ClusterJoinOk, answer);
    cluster_node_write(&identity->self, &part);
    VIEW_WRITE(&question, cluster_join,
               WITH(secret, span_make(invitation->secret, CLUSTER_KEY_SIZE)),
               WITH(node, buf_span(&part)), WITH(level, CLUSTER_LEVEL_NEWEST));
    int error = ERR_TIMEOUT;
    for (int i = 0; i < TRIES && error == ERR_TIMEOUT; i++) {
        error = join_ask(host, invitation->ports[place], invitation->public_key,
                         buf_span(&question), JOIN_MS_MAX, &text);
    }
    if (error == 0) {
        error = SCAN_UNPACK_FOREIGN(buf_span(&text), railgun__cluster_join_ok, &answer);
    }
    if (error == 0 && answer->error != 0) {
        error = err_find((int) answer->error) != NULL ? -(int) answer->error : ERR_INTERNAL;
    } else if (error == 0 && (answer->self == NULL || answer->contact == NULL ||
                              cluster_node_from(answer->self, &identity->self) != 0 ||
                              cluster_node_from(answer->contact, &identity->contact) != 0 ||
                              identity->self.node == 0 || identity->contact.node == 0)) {
        error = ERR_PROTOCOL;
    }
    if (error == 0) {
        /* Use this address for the contact, because it can be reached from here. */
        /* cannot fail: the host of a token is never longer */
        (void) str_copy(identity->contact.host, CLUSTER_HOST_SIZE, span_of(host));
    }
    return error;
}

/* Ask one node after the other until one admits or refuses this machine. */
static int ask_cluster(const struct invitation *invitation, const char *advertise,
                       struct cluster_identity *identity, struct buf *place)
{
    int error = ERR_CLOSED;
    for (size_t i = 0; i < invitation->host_count; i++) {
        const char *host = invitation->hosts[i];
        uint16_t port = invitation->ports[i];
        int way = admission_reach(host, port, identity->self.host);
        if (way != 0 && error == ERR_CLOSED) {
            buf_printf(place, "%s%s:%u (%s)", place->size != 0 ? ", " : "", host, port,
                       strerror(way));
        }
        if (way != 0) {
            continue;
        }
        if (advertise[0] != '\0') {
            (void) snprintf(identity->self.host, CLUSTER_HOST_SIZE, "%s", advertise);
        }
        buf_reset(place);
        buf_printf(place, "%s:%u", host, port);
        error = ask_host(invitation, i, identity);
        if (error != ERR_TIMEOUT && error != ERR_NO_QUORUM) {
            break;
        }
    }
    return error;
}

/* --- the directory --- */

bool admission_is_new(const char *data_dir)
{
    static const char *const files[] = {"cluster-id", "node-id", "node-key", "journal", "db"};
    LOCAL_FD(dir_fd, fs_open_dir(data_dir));
    bool is_empty = true;
    if (dir_fd < 0) {
        return dir_fd == ERR_NOT_FOUND; /* other errors are reported when the folder is used */
    }
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        is_empty = is_empty && !fs_has_file(dir_fd, files[i]);
    }
    return is_empty;
}

void admission_owner(const char *data_dir, char ret_cluster[UUID_TEXT_SIZE])
{
    LOCAL_BUF(text);
    ret_cluster[0] = '\0';
    if (small_file_load(data_dir, "cluster-id", &text) == 0 && text.size >= UUID_TEXT_SIZE - 1) {
        (void) snprintf(ret_cluster, UUID_TEXT_SIZE, "%s", buf_text(&text));
    }
}

static const char JOINING_KEY[] = "joining-key";

/* Choose the keys of the new node. They are stored before the cluster is asked. So if the answer is
 * lost or cannot be stored, the next attempt shows the same keys, and gets the same node number. */
static int choose_keys(int dir_fd, struct cluster_identity *identity)
{
    LOCAL_BUF(secret);
    int error = fs_read_file(dir_fd, JOINING_KEY, CLUSTER_KEY_SIZE, &secret);
    if (error == 0 && secret.size == CLUSTER_KEY_SIZE) {
        memcpy(identity->secret_key, secret.data, CLUSTER_KEY_SIZE);
        keys_derive(identity->secret_key, identity->self.public_key);
    } else {
        keys_make(identity->self.public_key, identity->secret_key);
        error = fs_write_file(NULL, dir_fd, JOINING_KEY,
                              span_make(identity->secret_key, CLUSTER_KEY_SIZE));
    }
    return error;
}

int admission_key(const char *data_dir, uint8_t ret_public[CLUSTER_KEY_SIZE])
{
    struct cluster_identity identity;
    LOCAL_FD(dir_fd, fs_open_dir(data_dir));
    int error = dir_fd < 0 ? dir_fd : choose_keys(dir_fd, &identity);
    if (error == 0) {
        memcpy(ret_public, identity.self.public_key, CLUSTER_KEY_SIZE);
    }
    return error;
}

const char *admission_reason(int error)
{
    if (error == ERR_DIFFERS) {
        return "a running node of the cluster has the same address and port: stop that node, or "
               "give this one another cluster.advertise or cluster.port";
    }
    return error == ERR_QUOTA
               ? "the cluster has as many nodes as it can: remove those that are gone "
                 "with `adminctl node remove N`"
               : err_reason(error);
}

int admission_ask(const char *data_dir, const struct invitation *invitation, uint16_t cluster_port,
                  const char *advertise, const char *machine, struct buf *place)
{
    struct cluster_identity identity = {.cluster = invitation->cluster,
                                        .self = {.port = cluster_port}};
    (void) snprintf(identity.self.machine, sizeof(identity.self.machine), "%s", machine);
    /* if this fails, the name stays empty */
    (void) gethostname(identity.self.name, sizeof(identity.self.name) - 1);
    LOCAL_FD(dir_fd, fs_open_dir(data_dir));
    int error = dir_fd < 0 ? dir_fd : choose_keys(dir_fd, &identity);
    if (error == 0) {
        error = ask_cluster(invitation, advertise, &identity, place);
    }
    for (int i = 0; i < TAKEN_TRIES && error == ERR_DIFFERS; i++) {
        (void) poll(NULL, 0, TAKEN_PAUSE_MS); /* a signal only shortens the pause */
        error = ask_cluster(invitation, advertise, &identity, place);
    }
    if (error == 0) {
        buf_reset(place);
        error = nodes_write_identity(data_dir, &identity);
    }
    if (error == 0) {
        (void) fs_unlink(NULL, dir_fd, JOINING_KEY); /* if this fails, the file does no harm */
    }
    return error;
}
