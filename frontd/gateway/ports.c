/* ports: see the header. Owns the listeners and the modules' states. */
#include "frontd/gateway/ports.h"

#include <netinet/tcp.h>

#include "common/base/err.h"
#include "common/run/advertise.h"
#include "common/run/log.h"
#include "common/store/fs.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/conn/listener.h"
#include "frontd/rgp/frames.h"

enum { PORT_NATS, PORT_KAFKA, PORT_WEBSOCKET, PORT_MONITOR, PORT_PUBLISHED, PORT_COUNT };
enum { KEEPALIVE_IDLE_S = 60, KEEPALIVE_STEP_S = 10, KEEPALIVE_PROBES = 3 };

struct port {
    struct frontd *frontd;
    const struct gateway_module *module; /* NULL: off */
    void *state;
    struct listener *listener;
};

struct ports {
    struct owner *owner;
    struct port all[PORT_COUNT];
    unsigned published_number; /* 0: that port is off. It stays while this frontd drains. */
};

static bool port_accepted(void *ud, int fd, const struct limits_address *address, const char *text)
{
    static const int options[][3] = {{SOL_SOCKET, SO_KEEPALIVE, 1},
                                     {IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_S},
                                     {IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_STEP_S},
                                     {IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES}};
    const struct port *self = ud;
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        /* if this fails, a dead peer is found only when something is sent to it */
        (void) setsockopt(fd, options[i][0], options[i][1], &options[i][2], sizeof(int));
    }
    struct session *session = session_accept(self->frontd, fd, address, text);
    if (session != NULL) {
        self->module->begin(self->state, session);
    }
    return session != NULL;
}

static int port_open(struct port *self, const struct gateway_module *const *modules,
                     const char *name, uint32_t field, const struct gateway_settings *settings)
{
    while (*modules != NULL && strcmp((*modules)->name, name) != 0) {
        modules++;
    }
    if (*modules == NULL) {
        log_error("this frontd lacks the protocol", "protocol=%s", name);
        return ERR_BAD_CONFIG;
    }
    self->module = *modules;
    if (self->module->start != NULL) {
        self->state = self->module->start(self->frontd, self->frontd->ports->owner);
    }
    struct listener_gateway gateway = {name,          settings, self->module->refusal,
                                       port_accepted, self,     self->module->is_http};
    int result = listener_open_gateway(self->frontd, &gateway, &self->listener);
    if (result == 0 && field != 0) {
        pb_append_bytes(&self->frontd->gateways, field, span_of(listener_address(self->listener)));
    }
    return result;
}

/* Kafka's second port shares the module and its state with the first. */
static int published_open(struct ports *self, const struct gateway_settings *settings)
{
    struct port *port = &self->all[PORT_PUBLISHED];
    *port = self->all[PORT_KAFKA];
    port->listener = NULL;
    struct listener_gateway gateway = {
        .name = "kafka_published", .settings = settings, .on_accepted = port_accepted, .ud = port};
    int result = listener_open_gateway(port->frontd, &gateway, &port->listener);
    self->published_number = listener_port(port->listener);
    return result;
}

int ports_open(struct frontd *frontd, const struct gateway_module *const *modules)
{
    struct ports *self = MEM_NEW(struct ports);
    frontd->ports = self;
    self->owner = owner_new(frontd->loop);
    const struct settings *settings = frontd->settings;
    const struct {
        const char *name;
        const struct gateway_settings *settings;
        uint32_t field; /* tells raftd its address; 0: none */
        bool needs_nats;
    } rows[PORT_PUBLISHED] = {
        [PORT_NATS] = {"nats", &settings->nats, CATALOG_WATCH__NATS, false},
        [PORT_KAFKA] = {"kafka", &settings->kafka, CATALOG_WATCH__KAFKA, false},
        [PORT_WEBSOCKET] = {"nats_websocket", &settings->nats_websocket,
                            CATALOG_WATCH__NATS_WEBSOCKET, true},
        [PORT_MONITOR] = {"nats_monitor", &settings->nats_monitor, 0, true},
    };
    int result = 0;
    for (size_t i = 0; result == 0 && i < PORT_PUBLISHED; i++) {
        self->all[i].frontd = frontd;
        if (rows[i].settings->is_enabled && (!rows[i].needs_nats || settings->nats.is_enabled)) {
            result =
                port_open(&self->all[i], modules, rows[i].name, rows[i].field, rows[i].settings);
        }
    }
    if (result == 0 && settings->kafka.is_enabled && settings->kafka_published.is_enabled) {
        result = published_open(self, &settings->kafka_published);
    }
    return result;
}

/* The file is read each time, so a new address holds as soon as the command has written it. */
bool ports_find_published(const struct frontd *frontd, uint16_t number, char *out, size_t capacity)
{
    if (frontd->ports == NULL || number == 0 || number != frontd->ports->published_number) {
        return false;
    }
    const struct settings *settings = frontd->settings;
    struct advertised told;
    LOCAL_BUF(text);
    if (fs_load(settings->daemon.run_dir, ADVERTISE_FILE, ADVERTISE_TEXT_SIZE, &text) != 0 ||
        advertise_parse(buf_text(&text), &told) != NULL || told.host[0] == '\0') {
        (void) advertise_parse(settings->kafka_published.advertise, &told); /* it was checked */
    }
    advertise_format(&told, number, out, capacity);
    return true;
}

const struct listener *ports_listener(const struct frontd *frontd, const char *name)
{
    for (size_t i = 0; frontd->ports != NULL && i < PORT_COUNT; i++) {
        const struct port *port = &frontd->ports->all[i];
        if (port->module != NULL && strcmp(port->module->name, name) == 0) {
            return port->listener;
        }
    }
    return NULL;
}

void ports_ignore_new(struct ports *self)
{
    for (size_t i = 0; self != NULL && i < PORT_COUNT; i++) {
        listener_ignore_new(self->all[i].listener);
    }
}

void ports_close(struct ports *self, bool takes_waiting)
{
    for (size_t i = 0; self != NULL && i < PORT_COUNT; i++) {
        if (takes_waiting) {
            listener_take_waiting(self->all[i].listener);
        }
        listener_close(&self->all[i].listener);
    }
}

void ports_destroy(struct ports **self)
{
    ports_close(*self, false);
    if (*self != NULL) {
        owner_destroy(&(*self)->owner);
    }
    MEM_FREE(*self);
}
