/* refused: requests of admin clients that Railgun does not support. ApiVersions does not list them,
 * but some libraries send them anyway, and could show only "EOF" for a closed connection. */
#ifndef FRONTD_KAFKA_CORE_REFUSED_H
#define FRONTD_KAFKA_CORE_REFUSED_H

#include "frontd/kafka/core/call.h"

/* NULL: the form of the reply to this request is not known. */
const struct kafka_api *kafka_refused_api(int64_t key);

#endif
