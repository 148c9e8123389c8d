/* configure: sets the configuration of streams and groups from the command line. */
#ifndef ADMINCTL_SPEC_CONFIGURE_H
#define ADMINCTL_SPEC_CONFIGURE_H

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "common/show/fields.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/settings.h"

enum { CONFIGURE_FIELDS_MAX = SPEC_FIELDS_MAX };

/* Fill `specs` with the options that set one field each, of a stream or of a group. Their values go
 * to `values` (NULL: not given). Both have CONFIGURE_FIELDS_MAX items. Returns the number of
 * options. */
size_t configure_options(bool is_group, struct option_spec *specs, const char **values);
/* Set the given fields. Returns 0, or ERR_USAGE with the reason in `problem`. */
int configure_put(bool is_group, const char *const *values, ProtobufCMessage *spec,
                  struct buf *problem);

/* Set the start position of a group from --from (may be NULL). Returns 0 or an exit code. */
int configure_start(const char *from, Railgun__GroupSpec *spec);

/* Commands, as declared in ctl.h. */
int configure_stream_ensure(struct ctl *ctl, int argc, char **argv);
int configure_group_ensure(struct ctl *ctl, int argc, char **argv);

#endif
