/* configure: sets the configuration of streams and groups from the command line. */
#ifndef ADMINCTL_SPEC_CONFIGURE_H
#define ADMINCTL_SPEC_CONFIGURE_H

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "adminctl/spec/planfile.h"
#include "common/show/fields.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/settings.h"

/* An option that sets one field. */
struct configure_field {
    const char *option;
    const char *path;
    const char *value_name;
    const char *help;
};

enum { CONFIGURE_FIELDS_MAX = SPEC_FIELDS_MAX };

/* For `more_options` of a command: the options that set one field each. */
size_t configure_stream_options(struct option_spec *specs);
size_t configure_group_options(struct option_spec *specs);
/* Was any of them given? */
bool configure_has_fields(void);
/* Set the given fields. Returns 0, or ERR_USAGE with the reason in `problem`. */
int configure_put(bool is_group, ProtobufCMessage *spec, struct buf *problem);

/* Like planfile_take_partitions, for the command line. Returns 0 or an exit code. */
int configure_partitions(struct planfile_object *object);
/* The question before a change of a whole topic (partitions.h). */
const char *configure_question(const struct ctl *ctl);

/* Set the start position of a group from --from (may be NULL). Returns 0 or an exit code. */
int configure_start(const char *from, Railgun__GroupSpec *spec);

#endif
