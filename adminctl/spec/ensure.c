/* ensure: see the header. */
#include "adminctl/spec/ensure.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/str.h"

#include "adminctl/base/request.h"

static const char REMEDY_DIFFERS[] =
    "use the stored configuration, or give a higher --version to change it";

/* Returns the remedy for this error, or NULL: use the error's own remedy. */
static const char *refusal_remedy(int error, bool has_version)
{
    if (error == ERR_VERSION_CONFLICT) {
        return has_version ? REMEDY_DIFFERS
                           : "somebody else changes it at the same time: try again";
    }
    return error == ERR_DIFFERS ? "to allow it, add --allow-data-loss" : NULL;
}

/* Print a result. `version` 0: unknown. */
static int show(const struct ctl *ctl, const struct ensure_object *object, const char *result,
                int error, uint64_t version, const ProtobufCBinaryData *stream_id,
                Railgun__Diff *const *diffs, size_t diff_count)
{
    if (error == 0 && diff_count == 0 && ctl_is_for_person(ctl) && !output_is_diverted()) {
        LOCAL_BUF(line);
        buf_printf(&line, "%s '%s'", object->kind, object->name);
        if (object->stream != NULL) {
            buf_printf(&line, " of stream '%s'", object->stream);
        }
        buf_printf(&line, ": %s", result);
        if (object->partitions > 1) {
            buf_printf(&line, ", %" PRIu32 " partitions", object->partitions);
        }
        if (version > 1) {
            buf_printf(&line, ", version %" PRIu64, version);
        }
        buf_append_byte(&line, '\n');
        return output_write(buf_span(&line)) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    struct output *out = report_object(ctl);
    if (object->stream != NULL) {
        output_text(out, "stream", span_of(object->stream));
    }
    output_text(out, object->kind, span_of(object->name));
    output_text(out, "result", span_of(result));
    if (error != 0) {
        output_text(out, "error", span_of(err_name(error)));
    }
    if (version != 0) {
        output_number(out, "version", version);
    }
    if (stream_id != NULL) {
        ensure_put_stream_id(out, *stream_id);
    }
    if (object->partitions != 0 && error == 0) {
        output_number(out, "partitions", object->partitions);
    }
    if (diff_count > 0) {
        ensure_put_differences(out, diffs, diff_count);
    }
    return report_end(&out);
}

int ensure_show(struct ctl *ctl, const struct ensure_object *object,
                const Railgun__EnsureOk *answer, bool warn)
{
    bool is_conflict = answer->result == RAILGUN__ENSURE_OK__RESULT__DIFFERS && !warn;
    char word[REPORT_WORD_SIZE];
    (void) report_word(&railgun__ensure_ok__result__descriptor, (int) answer->result, word);
    int result =
        show(ctl, object, word, is_conflict ? ERR_DIFFERS : 0, answer->version,
             answer->has_stream_id ? &answer->stream_id : NULL, answer->diff, answer->n_diff);
    if (result == CTL_OK && is_conflict) {
        result =
            ctl_refuse(ERR_DIFFERS, "the stored configuration differs (version %" PRIu64 "): %s",
                       answer->version, REMEDY_DIFFERS);
    } else if (answer->result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION && answer->n_diff > 0) {
        ctl_note("nothing was changed: version %" PRIu64 " is stored", answer->version);
    }
    return result;
}

int ensure_refuse_locked(const Railgun__EnsureOk *answer)
{
    return ensure_count_locked(answer) != 0
               ? ctl_refuse(ERR_LOCKED, "a locked field stays as it is: unlock it to change it")
               : 0;
}

int ensure_explain(struct ctl *ctl, const struct ensure_object *object, int error,
                   const Railgun__Error *refusal, const char *what, bool has_version)
{
    if (refusal != NULL && refusal->n_diff > 0) {
        (void) show(ctl, object, "differs", error, 0, NULL, refusal->diff,
                    refusal->n_diff); /* ignored: the command fails in any case */
    }
    const char *remedy = refusal_remedy(error, has_version);
    if (error == ERR_IMMUTABLE && refusal != NULL && refusal->n_diff == 1 &&
        refusal->diff[0]->path != NULL && strcmp(refusal->diff[0]->path, "replicas") == 0) {
        remedy = "`adminctl stream move` gives the stream three replicas";
    }
    return ctl_fail_with(error, refusal != NULL ? refusal->detail : rg_last_error(ctl->client),
                         remedy, "cannot %s", what);
}

int ensure_ask(struct ctl *ctl, const struct ensure_object *object, const Railgun__Ensure *request)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, request, &answer, &refusal);
    if (error != 0) {
        const char *what = STR_FORMAT(320, "ensure %s '%.255s'", object->kind, object->name);
        return ensure_explain(ctl, object, error, refusal, what, true);
    }
    return ensure_show(ctl, object, answer, request->mode == RAILGUN__ENSURE__MODE__MODE_WARN);
}
