/* warnings: see the header. */
#include "adminctl/spec/warnings.h"

#include "common/base/str.h"
#include "common/show/fields.h"
#include "common/wire/scan.h"
#include "common/base/err.h"
#include "common/show/info.h"

#include "adminctl/base/doubts.h"
#include "adminctl/spec/stored.h"
#include "adminctl/base/request.h"

void warnings_of_value(const ProtobufCMessageDescriptor *type, const char *path, const char *value)
{
    LOCAL_BUF(full);
    setting_path(type, path, &full);
    if (str_ends_with(buf_text(&full), "_ms") && full.size != strlen(path)) {
        doubts_of_times(path, value);
    } else if (strcmp(path, "filter") == 0) {
        doubts_of_filter(value);
    }
}

static void add_if(bool is_so, struct buf *lines, const char *text)
{
    if (is_so) {
        buf_printf(lines, "%s\n", text);
    }
}

static void of_stream(struct ctl *ctl, const char *name, const Railgun__StreamSpec *wanted,
                      struct buf *lines)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    LOCAL_MESSAGE(Railgun__StreamSpec, spec);
    const Railgun__DedupSpec *ids = wanted->dedup;
    bool gives_limits = wanted->max_records != 0 || wanted->max_bytes != 0 ||
                        wanted->max_age_ms != 0 || wanted->retention != 0 ||
                        wanted->has_retention_force || wanted->has_refuse_when_full;
    bool tunes_ids = ids != NULL && !ids->has_mode;
    if (!gives_limits && !tunes_ids) {
        return;
    }
    stored = ctl != NULL ? stored_peek(ctl, name, NULL) : NULL;
    spec = stored_merge(stored != NULL ? &stored->stream->spec->base : NULL, &wanted->base);
    bool keeps = gives_limits && spec->retention != 0 && !spec->retention_force;
    bool has_size = spec->max_records != 0 || spec->max_bytes != 0;
    add_if(keeps && has_size && !spec->refuse_when_full, lines,
           "with this retention, the limits of size and number have no effect. To refuse new "
           "records, add --refuse-when-full. To remove old ones, add --retention-force true");
    add_if(keeps && spec->max_age_ms != 0, lines,
           "with this retention, the limit of age has no effect without --retention-force true");
    add_if(wanted->refuse_when_full && !has_size, lines,
           "--refuse-when-full has no effect without --max-records or --max-bytes");
    add_if(tunes_ids && spec->dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF, lines,
           "the settings for IDs have no effect unless the stream is created with --dedup");
}

static void of_group(struct ctl *ctl, const char *stream, const char *name,
                     const Railgun__GroupSpec *wanted, struct buf *lines)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    LOCAL_MESSAGE(Railgun__GroupSpec, spec);
    bool tunes_dlq = wanted->dlq != NULL && wanted->dlq->stream == NULL;
    if (wanted->push != NULL || (!tunes_dlq && !wanted->has_order && !wanted->has_max_waiting)) {
        return;
    }
    stored = ctl != NULL ? stored_peek(ctl, stream, name) : NULL;
    spec = stored_merge(stored != NULL ? &stored->group->spec->base : NULL, &wanted->base);
    add_if(tunes_dlq && or_empty(spec->dlq->stream)[0] == '\0' && spec->gateway == NULL, lines,
           "the settings for dead letters have no effect without --dlq STREAM");
    add_if(wanted->has_order && spec->mode != RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE, lines,
           "--order has no effect without --mode exclusive");
    add_if(wanted->has_max_waiting && spec->mode != RAILGUN__GROUP_SPEC__MODE__MODE_KEYED &&
               !spec->priorities,
           lines, "--max-waiting has no effect without --mode keyed or --priorities");
}

static void of_spec(struct ctl *ctl, const char *stream, const char *group,
                    const ProtobufCMessage *wanted, struct buf *lines)
{
    if (wanted->descriptor == &railgun__stream_spec__descriptor) {
        of_stream(ctl, stream, (const void *) wanted, lines);
    } else if (wanted->descriptor == &railgun__group_spec__descriptor) {
        of_group(ctl, stream, group, (const void *) wanted, lines);
    }
}

static void print_lines(const char *label, const char *name, struct span lines)
{
    while (lines.size != 0) {
        struct span line = str_take(&lines, '\n');
        ctl_note("%s'%s': %.*s", label, name, (int) line.size, (const char *) line.data);
    }
}

void warnings_of_spec(struct ctl *ctl, const char *stream, const char *group,
                      const ProtobufCMessage *wanted)
{
    LOCAL_BUF(lines);
    of_spec(ctl, stream, group, wanted, &lines);
    print_lines("warning: ", group != NULL ? group : stream, buf_span(&lines));
}

/* Other errors are left to the request itself. */
static bool would_change(struct ctl *ctl, Railgun__Ensure request, bool is_set)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    bool may_update = request.mode != RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY;
    request.has_mode = true;
    request.mode = RAILGUN__ENSURE__MODE__MODE_CHECK;
    int error = ASK_QUIETLY(ctl, &request, &answer, NULL);
    if (error != 0) {
        return !is_set && (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED);
    }
    if (answer->result == RAILGUN__ENSURE_OK__RESULT__CREATED) {
        return !is_set;
    }
    return answer->n_diff > ensure_count_locked(answer) &&
           (is_set || (may_update && answer->result == RAILGUN__ENSURE_OK__RESULT__UPDATED));
}

int warnings_refuse(struct ctl *ctl, const Railgun__Ensure *request)
{
    LOCAL_BUF(lines);
    const Railgun__GroupSpec *group = request->group_spec;
    if (request->mode == RAILGUN__ENSURE__MODE__MODE_CHECK ||
        (group == NULL && request->stream == NULL)) {
        return 0;
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    of_spec(ctl, request->name, request->group,
            group != NULL ? &group->base : &request->stream->base, &lines);
    size_t untold = lines.size; /* the warning about a filter was printed when it was parsed */
    doubts_explain_filter(group != NULL ? or_empty(group->filter) : "", &lines);
    if (lines.size == 0 || !would_change(ctl, *request, strcmp(or_empty(ctl->verb), "set") == 0)) {
        return 0;
    }
    const char *name = group != NULL ? request->group : request->name;
    print_lines("", name, span_make(lines.data, untold));
    return ctl_refuse(ERR_USAGE, "nothing was changed");
}
