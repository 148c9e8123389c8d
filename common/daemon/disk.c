/* disk: see the header. Writes only the mark. */
#include "common/daemon/disk.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

enum { MARK_SIZE_MAX = 512 };

/* --- the mark --- */

int disk_mark_read(const char *folder, struct disk_mark *ret_mark)
{
    LOCAL_BUF(text);
    struct disk_mark mark = {0};
    uint64_t port = 0;
    const char *path = STR_FORMAT(PATH_MAX, "%s/" DISK_MARK_FILE, folder);
    int error =
        fs_read_file(AT_FDCWD, path, MARK_SIZE_MAX, &text); /* frontd cannot open the folder */
    if (error != 0) {
        return error;
    }
    struct span rest = buf_span(&text);
    if (!span_is(str_take(&rest, ' '), "1") || uuid_parse(str_take(&rest, ' '), &mark.id) != 0 ||
        str_to_u64(str_take(&rest, ' '), &port) != 0 || port > UINT16_MAX - DISK_PORTS ||
        str_copy(mark.machine, sizeof(mark.machine), str_take(&rest, '\n')) != 0 ||
        mark.machine[0] == '\0' || !cluster_machine_is_valid(mark.machine)) {
        return ERR_BAD_FORMAT;
    }
    mark.port = (uint16_t) port;
    *ret_mark = mark;
    return 0;
}

int disk_mark_write(const char *folder, const struct disk_mark *mark)
{
    const char *line =
        STR_FORMAT(MARK_SIZE_MAX, "1 %s %u %s\n", UUID_TEXT(&mark->id), mark->port, mark->machine);
    return fs_save(folder, DISK_MARK_FILE, span_of(line));
}

static bool has(const char *folder, const char *name)
{
    return access(STR_FORMAT(PATH_MAX, "%s/%s", folder, name), F_OK) == 0;
}

bool disk_is_joining(const char *folder)
{
    return has(folder, DISK_JOINING_FILE);
}

bool disk_is_empty(const char *folder)
{
    bool is_empty = true;
    struct fs_list list = fs_list_open(AT_FDCWD, folder);
    while (is_empty && fs_list_next(&list)) {
        is_empty = list.name[0] == '.' || strcmp(list.name, "lost+found") == 0 ||
                   strcmp(list.name, DISK_JOINING_FILE) == 0 ||
                   strcmp(list.name, DISK_JOINING_FILE ".tmp") == 0 ||
                   strcmp(list.name, DISK_MARK_FILE ".tmp") == 0;
    }
    return fs_list_close(&list) == 0 && is_empty;
}

bool disk_is_there(const char *folder, const struct uuid *id, struct buf *why)
{
    struct disk_mark mark;
    int error = disk_mark_read(folder, &mark);
    if (error == ERR_NOT_FOUND) {
        buf_printf(why, "%s: its disk may not be mounted",
                   !has(folder, ".")       ? "is missing"
                   : disk_is_empty(folder) ? "is empty"
                                           : "lacks the file " DISK_MARK_FILE);
    } else if (error != 0) {
        buf_printf(why, "cannot be read: " DISK_MARK_FILE ": %s", err_reason(error));
    } else if (!uuid_equal(&mark.id, id)) {
        buf_printf(why, "has another node of the machine %s: disks may be swapped", mark.machine);
    } else if (mark.port != 0 && !disk_is_joining(folder) && !has(folder, "data/raftd/node-key") &&
               errno != EACCES) { /* it is hidden from frontd */
        buf_append_text(why, "has lost its data: data/raftd/node-key is missing");
    } else {
        return true;
    }
    return false;
}

/* --- the settings --- */

struct settings {
    const struct conf_table *table;
    void *values;
    struct buf *problem;
    int error;
};

/* Returns NULL if the key belongs to another daemon. */
static void *value_of(const struct settings *self, const char *key)
{
    for (size_t i = 0; i < self->table->count; i++) {
        if (strcmp(self->table->keys[i].name, key) == 0) {
            return (char *) self->values + self->table->keys[i].offset;
        }
    }
    return NULL;
}

static const char *text_of(const struct settings *self, const char *key)
{
    char *const *text = value_of(self, key);
    return text != NULL ? *text : "";
}

static void set(struct settings *self, const char *key, const char *text)
{
    LOCAL_BUF(assignment);
    if (self->error == 0 && value_of(self, key) != NULL) {
        buf_printf(&assignment, "%s=%s", key, text);
        self->error = conf_set(self->table, buf_text(&assignment), self->values, self->problem);
    }
}

/* A port in an advertised address leads to the first node. */
static void drop_port(struct settings *self, const char *key)
{
    const char *text = text_of(self, key);
    const char *colon = strrchr(text, ':');
    if (colon != NULL && (colon == strchr(text, ':') || colon[-1] == ']')) {
        set(self, key, STR_FORMAT(CLUSTER_HOST_SIZE, "%.*s", (int) (colon - text), text));
    }
}

/* A host without a port means the configured cluster.port, not that of this node. */
static void add_ports(struct settings *self, const char *key)
{
    LOCAL_BUF(hosts);
    const uint64_t *port = value_of(self, "cluster.port");
    for (struct span rest = span_of(text_of(self, key)); port != NULL && rest.size != 0;) {
        struct span host = str_trim(str_take(&rest, ','));
        buf_append_text(&hosts, hosts.size != 0 ? "," : "");
        buf_append(&hosts, host);
        if (host.size != 0 && memchr(host.data, ':', host.size) == NULL) {
            buf_printf(&hosts, ":%u", (unsigned) *port);
        }
    }
    set(self, key, buf_text(&hosts));
}

static void set_ports(struct settings *self, unsigned first)
{
    static const char *const listeners[] = {[DISK_PORT_CLIENT] = "listen",
                                            [DISK_PORT_KAFKA] = "kafka",
                                            [DISK_PORT_NATS] = "nats",
                                            [DISK_PORT_NATS_WEBSOCKET] = "nats_websocket",
                                            [DISK_PORT_NATS_MONITOR] = "nats_monitor",
                                            [DISK_PORT_KAFKA_PUBLISHED] = "kafka_published",
                                            [DISK_PORT_AMQP] = "amqp",
                                            [DISK_PORT_AMQP_TLS] = "amqp_tls",
                                            [DISK_PORT_AMQP_MONITOR] = "amqp_monitor"};
    /* in the order of their default ports for HTTP */
    static const char *const daemons[] = {"frontd", "logd", "routerd", "raftd", "tierd", "pushd"};
    for (unsigned i = 0; i < sizeof(listeners) / sizeof(listeners[0]); i++) {
        set(self, STR_FORMAT(32, "%s.port", listeners[i]), STR_FORMAT(8, "%u", first + i));
        drop_port(self, STR_FORMAT(32, "%s.advertise", listeners[i]));
    }
    for (unsigned i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        if (strcmp(daemons[i], self->table->daemon) == 0) {
            set(self, "http.port", STR_FORMAT(8, "%u", first + DISK_PORT_HTTP + i));
        }
    }
    add_ports(self, "cluster.seeds");
    add_ports(self, "cluster.peers");
    set(self, "cluster.port", STR_FORMAT(8, "%u", first + DISK_PORT_CLUSTER));
}

static void set_further(struct settings *self, const char *folder, uint16_t port)
{
    const char *own = STR_FORMAT(PATH_MAX, "%s/etc/%s.conf", folder, self->table->daemon);
    set_ports(self, port);
    set(self, "cluster.reminder_dir", "");
    if (self->error == 0 && access(own, F_OK) == 0) {
        self->error = conf_read_file(self->table, own, self->values, self->problem);
    }
    set(self, "run_dir", STR_FORMAT(PATH_MAX, "%s/run", folder));
    set(self, "data_dir", STR_FORMAT(PATH_MAX, "%s/data/%s", folder, self->table->daemon));
}

int disk_configure(const struct conf_table *table, void *values, struct buf *problem)
{
    struct settings self = {table, values, problem, 0};
    struct disk_mark mark;
    LOCAL_BUF(why);
    const char *given = getenv(DISK_VARIABLE);
    if (given == NULL) {
        return 0;
    }
    const char *colon = strchr(given, ':');
    if (colon == NULL || uuid_parse(span_make(given, (size_t) (colon - given)), &mark.id) != 0) {
        buf_append_text(problem, DISK_VARIABLE ": must be ID:FOLDER");
        return ERR_BAD_CONFIG;
    }
    const char *folder = colon + 1;
    if (!disk_is_there(folder, &mark.id, &why) || disk_is_joining(folder) ||
        disk_mark_read(folder, &mark) != 0) {
        buf_printf(problem, "the folder %s %s", folder,
                   why.size != 0 ? buf_text(&why) : "has no node yet: repeat `adminctl up`");
        return ERR_BAD_CONFIG;
    }
    if (mark.port != 0) {
        set_further(&self, folder, mark.port);
    } else if (text_of(&self, "cluster.reminder_dir")[0] == '\0') {
        set(&self, "cluster.reminder_dir", folder); /* a new cluster would lack the further nodes */
    }
    set(&self, "cluster.machine", mark.machine);
    return self.error;
}

const char *disk_folder(void)
{
    const char *given = getenv(DISK_VARIABLE);
    const char *colon = given != NULL ? strchr(given, ':') : NULL;
    return colon != NULL ? colon + 1 : NULL;
}

void disk_protect(void)
{
    const char *folder = disk_folder();
    if (folder != NULL) {
        fs_never_make(STR_FORMAT(PATH_MAX, "%s/data", folder));
    }
}
