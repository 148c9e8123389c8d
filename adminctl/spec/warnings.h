/* warnings: tells the user about settings that the server accepts, but that do not do what they
 * seem to say. */
#ifndef ADMINCTL_SPEC_WARNINGS_H
#define ADMINCTL_SPEC_WARNINGS_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* For PATH=VALUE, and for a line of a plan. */
void warnings_of_value(const ProtobufCMessageDescriptor *type, const char *path, const char *value);
/* For the given fields that have no effect together with the stored ones. `group` is NULL for a
 * stream. `ctl` is connected, or NULL if nothing is stored. */
void warnings_of_spec(struct ctl *ctl, const char *stream, const char *group,
                      const ProtobufCMessage *wanted);
/* Call this before the request: a person must not create or change something so by mistake. Returns
 * 0, or an exit code after printing the remedy. */
int warnings_refuse(struct ctl *ctl, const Railgun__Ensure *request);

#endif
