/* ports: see the header. Owns the listeners and the modules' states. */
#include "frontd/gateway/ports.h"

#include <netinet/tcp.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/advertise.h"
#include "common/run/log.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/base/published.h"
#include "frontd/conn/listener.h"
#include "frontd/conn/lobby.h"
#include "frontd/rgp/frames.h"

enum {
    PORT_NATS,
    PORT_KAFKA,
    PORT_WEBSOCKET,
    PORT_MONITOR,
    PORT_AMQP,
    PORT_PUBLISHED,
    PORT_AMQP_TLS,
    PORT_AMQP_MONITOR,
    PORT_COUNT
};
enum { USUAL_AMQP = 5672, USUAL_AMQP_TLS = 5671, MONITOR_DISTANCE = 10000 };
enum { KEEPALIVE_IDLE_S = 60, KEEPALIVE_STEP_S = 10, KEEPALIVE_PROBES = 3 };

struct port {
    struct frontd *frontd;
    const struct gateway_module *module; /* NULL: off */
    void *state;
    struct listener *listener;
};

struct ports {
    struct owner *owner;
    struct lobby *lobby;
    struct port all[PORT_COUNT];
    struct gateway_settings amqp_tls;
    struct gateway_settings amqp_monitor;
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
    struct lobby *lobby = self->module->is_http ? NULL : self->frontd->ports->lobby;
    struct listener_gateway gateway = {name,          settings, self->module->refusal,
                                       port_accepted, self,     lobby};
    int result = listener_open_gateway(self->frontd, &gateway, &self->listener);
    if (result == 0 && field != 0) {
        pb_append_bytes(&self->frontd->gateways, field, span_of(listener_address(self->listener)));
    }
    return result;
}

/* A second port shares the module and its state with the first. */
static int second_open(struct port *port, const struct port *first, const char *name,
                       const struct gateway_settings *settings)
{
    *port = *first;
    port->listener = NULL;
    struct listener_gateway gateway = {.name = name,
                                       .settings = settings,
                                       .on_accepted = port_accepted,
                                       .ud = port,
                                       .lobby = port->frontd->ports->lobby};
    return listener_open_gateway(port->frontd, &gateway, &port->listener);
}

static bool side_is_auto(const struct side_port_settings *side)
{
    return strcmp(side->port, "auto") == 0;
}

/* The result is too large for a port if the setting is wrong. */
static uint64_t side_number(const struct side_port_settings *side, uint64_t automatic)
{
    uint64_t number = automatic;
    return side_is_auto(side) || str_to_u64(span_of(side->port), &number) == 0 ? number
                                                                               : UINT64_MAX;
}

/* A port that nobody has asked for must not keep the gateway from starting. */
static int side_result(const struct side_port_settings *side, const char *name, int error)
{
    if (error != 0 && side_is_auto(side)) {
        log_warn("a port is not open", "protocol=%s action=\"the gateway runs without it\"", name);
        return 0;
    }
    return error;
}

static int sides_open(struct ports *self, const struct gateway_module *const *modules,
                      const struct settings *settings)
{
    const struct side_port_settings *monitor = &settings->amqp_monitor;
    const struct side_port_settings *tls = &settings->amqp_tls;
    int result = 0;
    if (tls->is_enabled && (!side_is_auto(tls) || settings->amqp.port == USUAL_AMQP)) {
        self->amqp_tls.port = side_number(tls, USUAL_AMQP_TLS);
        result = second_open(&self->all[PORT_AMQP_TLS], &self->all[PORT_AMQP], "amqp_tls",
                             &self->amqp_tls);
        result = side_result(tls, "amqp_tls", result);
    }
    if (result == 0 && monitor->is_enabled) {
        struct port *port = &self->all[PORT_AMQP_MONITOR];
        uint64_t usual = settings->amqp.port + MONITOR_DISTANCE;
        self->amqp_monitor.port =
            side_number(monitor, settings->amqp.port != 0 && usual <= UINT16_MAX ? usual : 0);
        port->frontd = self->all[PORT_AMQP].frontd;
        result = port_open(port, modules, "amqp_monitor", 0, &self->amqp_monitor);
        result = side_result(monitor, "amqp_monitor", result);
    }
    return result;
}

int ports_check(const struct settings *settings, struct buf *problem)
{
    struct advertised advertised;
    LOCAL_BUF(lines);
    if (!published_load(settings, &lines)) {
        buf_append_text(problem,
                        "kafka_published.brokers: must be a text file that frontd can read");
        return ERR_BAD_CONFIG;
    }
    const char *cause = advertise_parse(settings->amqp.advertise, &advertised);
    const char *side = side_number(&settings->amqp_tls, 0) > UINT16_MAX       ? "amqp_tls"
                       : side_number(&settings->amqp_monitor, 0) > UINT16_MAX ? "amqp_monitor"
                                                                              : NULL;
    if (cause != NULL) {
        buf_printf(problem, "amqp.advertise: %s", cause);
    } else if (side != NULL) {
        buf_printf(problem, "%s.port: must be 0 to 65535, or auto", side);
    }
    return cause != NULL || side != NULL ? ERR_BAD_CONFIG : 0;
}

int ports_open(struct frontd *frontd, const struct gateway_module *const *modules)
{
    struct ports *self = MEM_NEW(struct ports);
    frontd->ports = self;
    self->owner = owner_new(frontd->loop);
    self->lobby = lobby_new(frontd, self->owner);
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
        [PORT_AMQP] = {"amqp", &settings->amqp, CATALOG_WATCH__AMQP, false},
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
        struct port *port = &self->all[PORT_PUBLISHED];
        result = second_open(port, &self->all[PORT_KAFKA], "kafka_published",
                             &settings->kafka_published);
        self->published_number = listener_port(port->listener);
    }
    return result == 0 && settings->amqp.is_enabled ? sides_open(self, modules, settings) : result;
}

bool ports_is_published(const struct frontd *frontd, uint16_t number)
{
    return frontd->ports != NULL && number != 0 && number == frontd->ports->published_number;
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

bool ports_have(const struct frontd *frontd, uint64_t number)
{
    for (size_t i = 0; frontd->ports != NULL && i < PORT_COUNT; i++) {
        const struct listener *listener = frontd->ports->all[i].listener;
        if (listener != NULL && listener_port(listener) == number) {
            return true;
        }
    }
    return false;
}

void ports_begin_amqp(struct session *session)
{
    const struct port *port = &session->frontd->ports->all[PORT_AMQP];
    port->module->begin(port->state, session);
}

void *ports_amqp_state(const struct frontd *frontd)
{
    return frontd->ports->all[PORT_AMQP].state;
}

void ports_report(const struct ports *self, struct buf *out)
{
    for (size_t i = 0; self != NULL && i < PORT_PUBLISHED; i++) {
        if (self->all[i].module != NULL && self->all[i].module->report != NULL) {
            self->all[i].module->report(self->all[i].state, out);
        }
    }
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
