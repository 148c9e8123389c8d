/* spec: reads the settings of a stream or group from JSON. */
#ifndef FRONTD_HTTP_API_SPEC_H
#define FRONTD_HTTP_API_SPEC_H

#include "common/show/fields.h"

/* Set the fields of `spec` (from setting_new) that the JSON object names. Names and values are
 * those of common/show/fields.h; objects may be nested instead of names with dots. A blank body
 * sets nothing. Returns 0, or ERR_BAD_CONFIG with the reason in `problem`. */
int api_spec_read(struct span body, ProtobufCMessage *spec, struct buf *problem);

#endif
