/* handlers: see the header. Owns nothing. */
#include "frontd/kafka/core/handlers.h"

struct span kafka_client_host(const struct kafka_call *call)
{
    const char *address = call->session->address_text;
    const char *port = strrchr(address, ':');
    return span_make(address, port != NULL ? (size_t) (port - address) : strlen(address));
}

bool kafka_has_rights(const struct kafka_call *call)
{
    return call->session->who.verbs != 0 || call->session->who.rules != NULL;
}

/* The fields of Delete have the same numbers as those of Describe. */
void kafka_ask_about(struct kafka_call *call, uint32_t type, struct span stream, struct span group,
                     kafka_answer_fn *answer, void *ud)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe,
               WITH(kind, group.size != 0 ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
               WITH(name, stream), .group = group);
    kafka_ask_as_server(call, type, buf_span(&body), answer, ud);
}
