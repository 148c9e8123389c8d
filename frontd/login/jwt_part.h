/* jwt_part: reads the parts of a JWT, for OIDC and for NATS. @thread any */
#ifndef FRONTD_LOGIN_JWT_PART_H
#define FRONTD_LOGIN_JWT_PART_H

#include <jansson.h>

#include "common/base/buf.h"

/* Is it base64url without padding? cjose must get nothing else: before version 0.6.2.2, a misplaced
 * '=' ends the process. */
bool jwt_part_is_valid(struct span part);
/* `flags` are jansson's. Returns NULL if it is malformed, or has a member twice. */
json_t *jwt_part_read(struct span part, size_t flags);
/* Empty if the member is missing, or is no text. */
struct span jwt_text(const json_t *object, const char *name);

#endif
