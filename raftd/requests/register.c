/* register: BUS_CATALOG_REGISTER. A daemon of this node registers its address. Only changes
 * are logged. */
#include "raftd/requests/handle.h"

#include <string.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/catalog.view.h"
#include "raftd/base/raftd.h"

enum { REGISTER_DAEMON_MAX = 64, REGISTER_ENDPOINT_MAX = 512 };

void handle_register_reply(struct raftd *self, uint64_t ticket)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_register_ok,
               .cluster = uuid_span(catalog_cluster(raftd_catalog(self))),
               WITH(node, raftd_node(self)));
    raftd_reply(self, ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_REGISTER, buf_span(&meta));
}

int handle_register(struct raftd *self, struct call *call)
{
    const Railgun__CatalogRegister *request = call->register_;
    if (request->daemon == NULL || strlen(request->daemon) > REGISTER_DAEMON_MAX ||
        name_check(span_of(request->daemon)) != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, "daemon: not a valid name");
    }
    if (request->endpoint == NULL || request->endpoint[0] == '\0' ||
        strlen(request->endpoint) > REGISTER_ENDPOINT_MAX) {
        return call_refuse(call, ERR_BAD_REQUEST, "endpoint: must have 1 to 512 bytes");
    }
    Railgun__CatalogEndpoint wanted = {MESSAGE(catalog_endpoint), WITH(node, raftd_node(self)),
                                       .daemon = request->daemon, .endpoint = request->endpoint};
    LOCAL_BUF(key);
    catalog_endpoint_key(&key, wanted.node, wanted.daemon);
    const struct catalog_endpoint *known =
        catalog_find_endpoint(raftd_catalog(self), buf_span(&key));
    bool is_known = known != NULL && strcmp(known->endpoint, wanted.endpoint) == 0;
    if (is_known && !raftd_is_pending(self, buf_span(&key))) {
        handle_register_reply(self, call->ticket);
    } else {
        raftd_propose(self, RAFTD_COMMAND(.endpoint = &wanted), call->ticket, buf_span(&key));
    }
    return 0;
}
