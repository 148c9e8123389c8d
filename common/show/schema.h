/* schema: describes the fields of a specification (fields.h) as JSON Schema, for OpenAPI. */
#ifndef COMMON_SHOW_SCHEMA_H
#define COMMON_SHOW_SCHEMA_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/buf.h"

void schema_of_settings(struct buf *out, const ProtobufCMessageDescriptor *type);

#endif
