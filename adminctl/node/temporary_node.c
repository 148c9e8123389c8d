/* temporary_node: see the header. Owns the node's processes. Writes only into the node's folder. */
#include "adminctl/node/temporary_node.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/store/fs.h"
#include "common/store/small_disk.h"

#include "adminctl/base/health.h"
#include "adminctl/base/request.h"
#include "adminctl/node/child.h"
#include "adminctl/node/held_ports.h"

#define HOST "127.0.0.1"

enum { ANSWER_MS = 2000, TOKEN_MS = 600000, NAME_SIZE = 256 };

/* --- settings --- */

static void forget_variables(void)
{
    for (size_t i = 0; environ[i] != NULL;) {
        LOCAL_BUF(name);
        const char *entry = environ[i];
        buf_printf(&name, "%.*s", (int) strcspn(entry, "="), entry);
        if (strncmp(entry, "RAILGUN_", strlen("RAILGUN_")) == 0) {
            (void) unsetenv(buf_text(&name)); /* the next entry takes its place */
        }
        i += environ[i] == entry;
    }
}

/* The variable for DAEMON.KEY=VALUE. */
static const char *variable_of(const char *setting, char out[NAME_SIZE])
{
    (void) str_format(out, NAME_SIZE, "RAILGUN_%.*s", (int) strcspn(setting, "="), setting);
    for (char *at = out; *at != '\0'; at++) {
        *at = (char) (*at == '.' ? '_' : toupper((unsigned char) *at));
    }
    return out;
}

static int set(const char *setting)
{
    char name[NAME_SIZE];
    return setenv(variable_of(setting, name), setting + strcspn(setting, "=") + 1, 1) == 0
               ? 0
               : ctl_refuse(ERR_NO_MEMORY, "no memory");
}

static int set_given(const char *setting)
{
    static const char chosen[] = "RUN_DIR DATA_DIR HTTP_ADDRESS "
                                 "LISTEN_ADDRESS LISTEN_PORT NATS_PORT KAFKA_PORT CLUSTER_PORT "
                                 "AMQP_PORT AMQP_MONITOR_PORT "
                                 "CLUSTER_ADVERTISE CLUSTER_JOIN_TOKEN CLUSTER_SEEDS";
    char name[NAME_SIZE];
    size_t size = strcspn(setting, ".");
    bool has_daemon = false;
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        has_daemon = has_daemon || span_is(span_make(setting, size), node_daemons[i]);
    }
    if (!has_daemon || strchr(setting, '=') == NULL) {
        return ctl_usage("up: --set is DAEMON.KEY=VALUE, such as frontd.kafka.partitions=3, not "
                         "'%s'",
                         setting);
    }
    if (text_is_among(span_of(variable_of(setting + size + 1, name) + strlen("RAILGUN_")),
                      chosen)) {
        return ctl_usage("up: --set %s: a temporary node chooses its folders and addresses",
                         setting);
    }
    return set(setting);
}

int temporary_node_configure(const char *parent, const struct option_texts *given)
{
    static const char *const small[] = {"logd.journal.reserve=1M", "raftd.journal.file_bytes=1M",
                                        "raftd.journal.reserve=1M"};
    forget_variables();
    int result = set("raftd.cluster.advertise=" HOST);
    if (result == 0 && small_disk_measure(parent) >= SMALL_DISK_BYTES) { /* else logd chooses */
        result = set("logd.journal.file_size=16M");
    }
    for (size_t i = 0; result == 0 && i < NODE_DAEMONS; i++) {
        result = set(STR_FORMAT(NAME_SIZE, "%s.http.port=0", node_daemons[i]));
    }
    for (size_t i = 0; result == 0 && i < sizeof(small) / sizeof(small[0]); i++) {
        result = set(small[i]);
    }
    for (size_t i = 0; result == 0 && i < given->count; i++) {
        result = set_given(given->values[i]);
    }
    return result;
}

/* --- ports --- */

static bool choose_port(const char **option, char text[SCALE_PORT_SIZE])
{
    if (!start_names_port(*option)) {
        *option = str_format(text, SCALE_PORT_SIZE, "%u", held_ports_take());
    }
    return start_names_port(*option);
}

static bool has_gateway(const struct temporary_node *self, size_t protocol)
{
    const char *port = self->up.gateway_port[protocol];
    if (port == NULL && protocol == SCALE_AMQP_MONITOR) {
        protocol = SCALE_AMQP;
        port = self->up.gateway_port[protocol];
    }
    return port != NULL
               ? strcmp(port, "off") != 0
               : protocol == SCALE_NATS || protocol == SCALE_KAFKA || protocol == SCALE_AMQP;
}

int temporary_node_init(struct temporary_node *self, const char *dir, const struct up_options *up)
{
    *self = (struct temporary_node){.up = *up, .report_fd = -1};
    if (str_copy(self->dir, sizeof(self->dir), span_of(dir)) != 0) {
        return ctl_usage("up: TMPDIR is too long");
    }
    uint16_t first = held_ports_take_cluster(up->frontd != 0 ? up->frontd : 1,
                                             up->routerd != 0 ? up->routerd : 1);
    self->up.cluster_port = str_format(self->cluster_port, SCALE_PORT_SIZE, "%u", first);
    bool has_ports = first != 0 && choose_port(&self->up.port, self->port);
    for (size_t i = 0; has_ports && i < SCALE_PROTOCOLS; i++) {
        has_ports =
            !has_gateway(self, i) || choose_port(&self->up.gateway_port[i], self->gateway_port[i]);
    }
    return has_ports
               ? 0
               : ctl_refuse(ERR_IO, "cannot find free ports at " HOST ": %s", strerror(errno));
}

void temporary_node_put(const struct temporary_node *nodes, size_t count, struct buf *out)
{
    buf_append_text(out, "\"address\": \"");
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "%s" HOST ":%s", i != 0 ? "," : "", nodes[i].up.port);
    }
    for (size_t protocol = 0; protocol < SCALE_PROTOCOLS; protocol++) {
        if (has_gateway(nodes, protocol)) {
            buf_printf(out, "\", \"%s\": \"", scale_protocols[protocol]);
            for (size_t i = 0; i < count; i++) {
                buf_printf(out, "%s" HOST ":%s", i != 0 ? "," : "",
                           nodes[i].up.gateway_port[protocol]);
            }
        }
    }
    buf_printf(out, "\", \"http\": \"http://" HOST ":%s\", \"dir\": ", nodes->up.port);
    json_quoted(out, span_of(nodes->dir));
}

/* --- its processes --- */

static int supervise(const struct temporary_node *self, const char *token, int report_fd)
{
    struct ctl ctl = {.dir = self->dir, .timeout_ms = ANSWER_MS};
    struct up_options up = self->up;
    up.join = token;
    up.report_fd = report_fd;
    return start_single(&ctl, self->dir, &up);
}

int temporary_node_start(struct temporary_node *self, const char *token)
{
    int ends[2];
    INVARIANT(self->pid == 0);
    /* Daemons become our children when their supervisor dies, so that we can wait for them. */
    (void) prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return ctl_refuse(ERR_IO, "cannot make a pipe: %s", strerror(errno));
    }
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        child_end_with(parent, SIGKILL);
        (void) setsid();
        _exit(supervise(self, token, ends[1]));
    }
    int result = pid < 0 ? ctl_refuse(ERR_IO, "cannot fork: %s", strerror(errno)) : 0;
    fs_close(ends[1]);
    self->pid = pid > 0 ? pid : 0;
    self->report_fd = ends[0];
    return result;
}

int temporary_node_hear(struct temporary_node *self)
{
    char line[SCALE_TEXT_MAX] = "";
    ssize_t size = read(self->report_fd, line, sizeof(line) - 1);
    fs_close(self->report_fd);
    self->report_fd = -1;
    if (size <= 0) {
        int code = temporary_node_kill(self); /* it has printed why it ends */
        return code != 0 ? code : CTL_FAILED;
    }
    line[strcspn(line, "\n")] = '\0';
    return strcmp(line, "ready") == 0 ? 0 : ctl_refuse(ERR_IO, "%s", line);
}

bool temporary_node_has_ended(const struct temporary_node *self)
{
    siginfo_t info = {0};
    /* It stays a zombie, so that no other group can get its number before we kill it. */
    return self->pid != 0 &&
           waitid(P_PID, (id_t) self->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid != 0;
}

int temporary_node_kill(struct temporary_node *self)
{
    int status = 0;
    if (self->pid != 0) {
        (void) kill(self->pid, SIGKILL); /* it may not have made its group yet */
        (void) kill(-self->pid, SIGKILL);
        (void) waitpid(self->pid, &status, 0);
        while (waitpid(-self->pid, NULL, 0) > 0) {
        }
    }
    fs_close(self->report_fd);
    self->report_fd = -1;
    self->pid = 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : CTL_FAILED;
}

/* --- questions --- */

static bool knows_cluster(const struct temporary_node *self, struct ctl *ctl, size_t running,
                          size_t count)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    size_t serving = 0;
    ctl->is_quiet = true;
    if (health_ask_once(ctl, NULL, &status) != 0 || status->no_quorum || status->health == NULL) {
        return false;
    }
    for (size_t i = 0; running == count && i < status->health->n_reasons; i++) {
        if (status->health->reasons[i]->may_pass) {
            return false;
        }
    }
    for (size_t i = 0; i < status->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = status->nodes[i];
        serving += strcmp(or_empty(node->state), "up") == 0 && node->votes &&
                   node->client != NULL && (node->nats != NULL || !has_gateway(self, SCALE_NATS)) &&
                   (node->kafka != NULL || !has_gateway(self, SCALE_KAFKA)) &&
                   (node->amqp != NULL || !has_gateway(self, SCALE_AMQP));
    }
    return serving >= running;
}

/* At its Unix socket, the owner needs no login. */
static bool connect_to(const struct temporary_node *self, struct ctl *ret_ctl)
{
    *ret_ctl = (struct ctl){.dir = self->dir, .timeout_ms = ANSWER_MS, .is_quiet = true};
    ret_ctl->server = STR_FORMAT(NODE_PATH_MAX + 32, "unix:%s/run/clients-0.sock", self->dir);
    bool is_connected = ctl_connect(ret_ctl) == 0;
    ret_ctl->server = NULL;
    return is_connected;
}

bool temporary_node_serves(const struct temporary_node *self, size_t running, size_t count)
{
    struct ctl ctl;
    bool serves = connect_to(self, &ctl) && ctl_node_is_up(&ctl) &&
                  (count == 1 || knows_cluster(self, &ctl, running, count));
    rg_close(&ctl.client);
    return serves;
}

bool temporary_node_invite(const struct temporary_node *self, uint32_t uses, struct buf *token)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__INVITE),
                                WITH(ttl_ms, TOKEN_MS), WITH(uses, uses)};
    struct ctl ctl;
    if (connect_to(self, &ctl) && ASK(&ctl, &request, NULL, &answer) == 0) {
        buf_append_text(token, or_empty(answer->token));
    }
    rg_close(&ctl.client);
    return token->size != 0;
}
