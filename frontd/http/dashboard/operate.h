/* operate: the HTTP routes with which an operator looks at the cluster, and controls groups. */
#ifndef FRONTD_HTTP_DASHBOARD_OPERATE_H
#define FRONTD_HTTP_DASHBOARD_OPERATE_H

#include "frontd/http/web/web.h"

extern const struct web_part operate_part;

/* The message that a frame of this type has. */
const ProtobufCMessageDescriptor *operate_message_of(uint32_t type);
/* Append a message as JSON. Returns false if it is malformed. */
bool operate_json_append(struct buf *out, const ProtobufCMessageDescriptor *type, struct span body);

#endif
