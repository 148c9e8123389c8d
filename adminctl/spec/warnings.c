/* warnings: see the header. Must never refuse: released scripts give such settings. */
#include "adminctl/spec/warnings.h"

#include "common/base/str.h"
#include "common/show/fields.h"
#include "common/wire/scan.h"

#include "adminctl/base/doubts.h"
#include "adminctl/spec/stored.h"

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

static void warn_if(bool is_so, const char *name, const char *text)
{
    if (is_so) {
        ctl_note("warning: '%s': %s", name, text);
    }
}

static void of_stream(struct ctl *ctl, const char *name, const Railgun__StreamSpec *wanted)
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
    warn_if(keeps && has_size && !spec->refuse_when_full, name,
            "with this retention, the limits of size and number have no effect. To refuse new "
            "records, add --refuse-when-full. To remove old ones, add --retention-force true");
    warn_if(keeps && spec->max_age_ms != 0, name,
            "with this retention, the limit of age has no effect without --retention-force true");
    warn_if(wanted->refuse_when_full && !has_size, name,
            "--refuse-when-full has no effect without --max-records or --max-bytes");
    warn_if(tunes_ids && spec->dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF, name,
            "the settings for IDs have no effect unless the stream is created with --dedup");
}

static void of_group(struct ctl *ctl, const char *stream, const char *name,
                     const Railgun__GroupSpec *wanted)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    LOCAL_MESSAGE(Railgun__GroupSpec, spec);
    bool tunes_dlq = wanted->dlq != NULL && wanted->dlq->stream == NULL;
    if (wanted->push != NULL || (!tunes_dlq && !wanted->has_order && !wanted->has_max_waiting)) {
        return;
    }
    stored = ctl != NULL ? stored_peek(ctl, stream, name) : NULL;
    spec = stored_merge(stored != NULL ? &stored->group->spec->base : NULL, &wanted->base);
    warn_if(tunes_dlq && or_empty(spec->dlq->stream)[0] == '\0' && spec->gateway == NULL, name,
            "the settings for dead letters have no effect without --dlq STREAM");
    warn_if(wanted->has_order && spec->mode != RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE, name,
            "--order has no effect without --mode exclusive");
    warn_if(wanted->has_max_waiting && spec->mode != RAILGUN__GROUP_SPEC__MODE__MODE_KEYED, name,
            "--max-waiting has no effect without --mode keyed");
}

void warnings_of_spec(struct ctl *ctl, const char *stream, const char *group,
                      const ProtobufCMessage *wanted)
{
    if (wanted->descriptor == &railgun__stream_spec__descriptor) {
        of_stream(ctl, stream, (const void *) wanted);
    } else if (wanted->descriptor == &railgun__group_spec__descriptor) {
        of_group(ctl, stream, group, (const void *) wanted);
    }
}
