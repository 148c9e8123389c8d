/* downgrade: see the header. Version 0.3.0 counts more towards a stream's limits than later ones:
 * tombstones, the log's own bytes, and removed records that still take room. Changes nothing. */
#include "adminctl/diagnose/downgrade.h"

#include <inttypes.h>

#include "adminctl/base/namespaces.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/request.h"
#include "adminctl/base/scale.h"
#include "common/wire/retention_spec.h"

enum { RECORD_OVERHEAD_MAX = 1024 }; /* in a batch of its own, with the longest ID */

static bool is_trimmed(const Railgun__StreamSpec *spec)
{
    return spec != NULL && !spec->refuse_when_full && retention_spec_has_limits(spec);
}

static bool may_exceed_bytes(const Railgun__StreamInfo *info)
{
    return info->spec->max_bytes != 0 && info->records > 1 &&
           ((info->removed != 0 && !info->spec->table) ||
            info->bytes + info->records * RECORD_OVERHEAD_MAX > info->spec->max_bytes);
}

static int check_stream(void *ud, struct ctl *inside, const char *name)
{
    (void) ud;
    char what[NAMESPACES_WHAT_SIZE];
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(inside, name, NULL, NULL, &answer);
    if (result != 0 || !is_trimmed(answer->stream->spec)) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    if (info->spec->table && info->spec->max_records != 0 &&
        info->records > info->spec->max_records) {
        ctl_note("warning: going back to version 0.3.0 %s, because that version counts tombstones. "
                 "First raise max_records to at least %" PRIu64,
                 namespaces_what(inside, "would delete live keys of", name, what), info->records);
    }
    if (may_exceed_bytes(info)) {
        ctl_note("warning: going back to version 0.3.0 %s, because that version counts more bytes. "
                 "First set max_bytes to 0",
                 namespaces_what(inside, "may delete records of", name, what));
    }
    return 0;
}

void downgrade_warn(struct ctl *ctl)
{
    if (namespaces_each_stream(ctl, check_stream, NULL) != 0) {
        ctl_note("warning: cannot tell for all streams whether going back to version 0.3.0 would "
                 "delete records");
    }
}

void downgrade_warn_of_settings(const char *etc)
{
    for (size_t i = SCALE_AMQP; i <= SCALE_AMQP_MONITOR; i++) {
        if (node_conf_has(etc, "frontd", scale_protocols[i])) {
            ctl_note("warning: before going back to version 0.4.0, remove '%s' from %s/frontd.conf",
                     scale_protocols[i], etc);
        }
    }
}
