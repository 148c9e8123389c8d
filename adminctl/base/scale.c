/* scale: reads and writes two small files in libconfig's format. Starts no processes. */
#include "adminctl/base/scale.h"

#include <libconfig.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/conf_text.h"
#include "common/run/side_files.h"
#include "common/store/fs.h"

#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"

enum { SCALE_FILE_MAX = 64 << 10 };

const char *const scale_protocols[SCALE_PROTOCOLS] = {
    "nats", "kafka", "nats_monitor", "nats_websocket", "amqp", "amqp_tls", "amqp_monitor"};
const char *const scale_options[SCALE_PROTOCOLS] = {
    "nats", "kafka", "nats-monitor", "nats-websocket", "amqp", "amqp-tls", "amqp-monitor"};

static const char scale_file[] = "scale.conf"; /* a file in DIR/etc */
static const char state_file[] = "state";

/* Parse the file. If this returns 0, call config_destroy later. */
static int file_read(const char *dir, const char *part, const char *name, config_t *ret_config,
                     struct buf *problem)
{
    LOCAL_BUF(text);
    char path[NODE_PATH_MAX];
    int result = node_path(dir, part, path);
    result = result < 0 ? result : fs_load(path, name, SCALE_FILE_MAX, &text);
    if (result == 0) {
        unsigned line = 0;
        LOCAL_BUF(reason);
        result = conf_text_parse(buf_span(&text), ret_config, &line, &reason);
        if (result < 0) {
            buf_printf(problem, "line %u: %s", line, buf_text(&reason));
        }
    }
    return result;
}

static int number_read(const config_t *config, const char *name, uint64_t *ret_number)
{
    const char *text = "";
    return config_lookup_string(config, name, &text) == CONFIG_TRUE
               ? str_to_u64(span_of(text), ret_number)
               : ERR_NOT_FOUND;
}

/* Read a number; 1 if it is missing. */
static int count_read(const config_t *config, const char *name, unsigned *ret_count,
                      struct buf *problem)
{
    uint64_t number = 1;
    if (config_lookup(config, name) != NULL &&
        (number_read(config, name, &number) < 0 || number < 1 || number > SCALE_MAX)) {
        buf_printf(problem, "%s: must be a number from 1 to %d", name, SCALE_MAX);
        return ERR_BAD_FORMAT;
    }
    *ret_count = (unsigned) number;
    return 0;
}

/* Read a text into `out`, which stays empty if the text is missing or too long. */
static void text_read(const config_t *config, const char *name, char *out, size_t capacity)
{
    const char *text = "";
    (void) config_lookup_string(config, name, &text);
    (void) str_copy(out, capacity, span_of(text));
}

static int counts_read(const config_t *config, struct scale *ret_scale, struct buf *problem)
{
    struct scale scale = {0};
    if (count_read(config, "frontd", &scale.frontd, problem) != 0 ||
        count_read(config, "routerd", &scale.routerd, problem) != 0) {
        return ERR_BAD_FORMAT;
    }
    text_read(config, "port", scale.port, SCALE_PORT_SIZE);
    text_read(config, "replaced_port", scale.replaced_port, SCALE_PORT_SIZE);
    text_read(config, "cluster_port", scale.cluster_port, SCALE_PORT_SIZE);
    text_read(config, "listen", scale.listen, SCALE_ADDRESS_SIZE);
    text_read(config, "zone", scale.zone, SCALE_ADDRESS_SIZE);
    text_read(config, "machine", scale.machine, sizeof(scale.machine));
    text_read(config, "nats_domain", scale.nats_domain, SCALE_ADDRESS_SIZE);
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        text_read(config, scale_protocols[i], scale.gateway[i], SCALE_PORT_SIZE);
    }
    *ret_scale = scale;
    return 0;
}

int scale_read(const char *dir, struct scale *ret_scale, struct buf *problem)
{
    config_t config;
    char settings[NODE_PATH_MAX];
    int result = file_read(node_settings_dir(dir, settings), "etc/.", scale_file, &config, problem);
    if (result == ERR_NOT_FOUND) {
        *ret_scale = (struct scale){.frontd = 1, .routerd = 1};
        return 0;
    }
    if (result == 0) {
        result = counts_read(&config, ret_scale, problem);
        config_destroy(&config);
    }
    return result;
}

/* Append a setting with its comment, unless its value is empty. */
static void text_write(struct buf *out, const char *name, const char *value, const char *comment)
{
    if (value[0] != '\0') {
        buf_printf(out, "# %s\n%s = \"%s\";\n", comment, name, value);
    }
}

int scale_write(const char *dir, const struct scale *scale)
{
    LOCAL_BUF(text);
    buf_printf(&text,
               "# How many of each this node runs, 1 to %d. Written by adminctl up --frontd N "
               "--routerd N.\nfrontd = %u;\nrouterd = %u;\n",
               SCALE_MAX, scale->frontd, scale->routerd);
    if (scale->port[0] != '\0') {
        buf_printf(&text,
                   "# The last up --port. It is used until listen.port in frontd.conf is "
                   "changed.\nport = \"%s\";\nreplaced_port = \"%s\";\n",
                   scale->port, scale->replaced_port);
    }
    text_write(&text, "cluster_port", scale->cluster_port, "The last up --cluster-port.");
    text_write(&text, "zone", scale->zone, "The last up --zone.");
    text_write(&text, "machine", scale->machine, "From up --machine or --disk. Do not change it.");
    text_write(&text, "listen", scale->listen, "The last up --listen.");
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        text_write(&text, scale_protocols[i], scale->gateway[i],
                   STR_FORMAT(80, "The last up --%s-port: \"on\", or a port.", scale_options[i]));
    }
    text_write(&text, "nats_domain", scale->nats_domain, "The last up --nats-domain.");
    char settings[NODE_PATH_MAX];
    return node_conf_update(
        STR_FORMAT(NODE_PATH_MAX, "%s/etc/%s", node_settings_dir(dir, settings), scale_file),
        buf_span(&text));
}

int scale_state_write(const char *dir, const struct scale_state *state, const char *daemons)
{
    LOCAL_BUF(text);
    buf_printf(&text,
               "# What adminctl up runs here. Do not edit.\npid = %d;\nfrontd = %u;\nrouterd = "
               "%u;\nsettled = %s;\nfailing = \"",
               (int) state->pid, state->wish.frontd, state->wish.routerd,
               state->is_settled ? "true" : "false");
    for (const char *at = state->failing; *at != 0; at++) {
        bool is_plain = *at >= ' ' && *at <= '~' && *at != '"' && *at != '\\';
        buf_append_byte(&text, is_plain ? (uint8_t) *at : *at == '"' ? '\'' : ' ');
    }
    buf_printf(&text, "\";\n%s", daemons);
    return side_files_put(dir, state_file, buf_span(&text));
}

int scale_state_read(const char *dir, struct scale_state *ret_state)
{
    struct scale_state state = {0};
    LOCAL_BUF(problem);
    const char *failing = "";
    const char *is_settled = "";
    config_t config;
    uint64_t pid = 0;
    int result = file_read(dir, ".", state_file, &config, &problem);
    if (result == 0) {
        result = counts_read(&config, &state.wish, &problem);
        if (number_read(&config, "pid", &pid) < 0 || pid <= 1 || pid > INT32_MAX ||
            config_lookup_string(&config, "settled", &is_settled) != CONFIG_TRUE ||
            str_to_bool(span_of(is_settled), &state.is_settled) < 0 ||
            config_lookup_string(&config, "failing", &failing) != CONFIG_TRUE) {
            result = ERR_BAD_FORMAT;
        }
        state.pid = (pid_t) pid;
        (void) snprintf(state.failing, sizeof(state.failing), "%s", failing);
        config_destroy(&config);
    }
    if (result == 0) {
        *ret_state = state;
    }
    return result;
}

void scale_state_remove(const char *dir)
{
    (void) side_files_put(dir, state_file, (struct span){0}); /* the next start tries again */
}
