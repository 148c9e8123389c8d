/* register: BUS_CATALOG_REGISTER. A daemon of this node registers its address. Only changes
 * are logged. */
#include "raftd/requests/handle.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/scan.h"
#include "raftd/base/raftd.h"

enum { REGISTER_DAEMON_MAX = 64, REGISTER_ENDPOINT_MAX = 512 };

void handle_register_reply(struct raftd *self, uint64_t ticket, int error)
{
    if (error != 0) {
        handle_refuse(self, ticket, error, NULL);
        return;
    }
    struct uuid cluster = *catalog_cluster(raftd_catalog(self));
    Railgun__CatalogRegisterOk ok = RAILGUN__CATALOG_REGISTER_OK__INIT;
    ok.has_cluster = 1;
    ok.cluster = (ProtobufCBinaryData){sizeof(cluster.bytes), cluster.bytes};
    ok.has_node = 1;
    ok.node = catalog_node(raftd_catalog(self));
    (void) handle_answer(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_REGISTER, 0, &ok.base);
}

static const char *handle_register_problem(const Railgun__CatalogRegister *request)
{
    if (request->daemon == NULL || strlen(request->daemon) > REGISTER_DAEMON_MAX ||
        name_check(span_of(request->daemon)) != NULL) {
        return "daemon: not a valid name";
    }
    if (request->endpoint == NULL || request->endpoint[0] == '\0' ||
        strlen(request->endpoint) > REGISTER_ENDPOINT_MAX) {
        return "endpoint: must have 1 to 512 bytes";
    }
    return NULL;
}

void handle_register(struct raftd *self, const struct bus_message *message)
{
    LOCAL_MESSAGE(Railgun__CatalogRegister, request);
    int error = SCAN_UNPACK(message->meta, railgun__catalog_register, &request);
    const char *problem = error == 0 ? handle_register_problem(request) : NULL;
    if (error != 0 || problem != NULL) {
        handle_refuse(self, message->ticket, error != 0 ? error : ERR_BAD_REQUEST, problem);
        return;
    }
    Railgun__CatalogEndpoint wanted = RAILGUN__CATALOG_ENDPOINT__INIT;
    wanted.has_node = 1;
    wanted.node = catalog_node(raftd_catalog(self));
    wanted.daemon = request->daemon;
    wanted.endpoint = request->endpoint;
    LOCAL_BUF(key);
    catalog_endpoint_key(&key, wanted.node, wanted.daemon);
    const struct catalog_endpoint *known =
        catalog_find_endpoint(raftd_catalog(self), buf_span(&key));
    bool is_known = known != NULL && strcmp(known->endpoint, wanted.endpoint) == 0;
    if (is_known && !raftd_is_pending(self, buf_span(&key))) {
        handle_register_reply(self, message->ticket, 0);
    } else {
        Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
        command.endpoint = &wanted;
        raftd_propose(self, &command, message->ticket, buf_span(&key));
    }
}
