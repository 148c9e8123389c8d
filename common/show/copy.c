/* copy: see the header. Asks nobody. */
#include "common/show/copy.h"

#include "common/wire/scan.h"

const char *show_copy_state(const struct copy_info_view *copy, uint64_t max_lag_ms)
{
    if (copy->has_fork) {
        return copy->source_end > copy->fork ? "split" : "promoted";
    }
    if (copy->problem.size != 0) {
        return copy->diverged ? "diverged" : "stopped";
    }
    return copy->now_us == 0           ? "unknown"
           : copy->orphaned            ? "orphaned"
           : copy->lag_ms > max_lag_ms ? "behind"
           : copy->frozen != 0         ? "frozen"
                                       : "copying";
}

struct span show_copy_problem(const struct copy_info_view *copy)
{
    if (!copy->has_fork || copy->source_end <= copy->fork) {
        return copy->has_fork ? span_of("") : copy->problem;
    }
    return copy->warning.size != 0 ? copy->warning
                                   : span_of("the source has records that were not copied. "
                                             "If your programs have left the source, "
                                             "save them, and delete the stream there");
}

static void put_remarks(struct output *out, const struct copy_info_view *copy)
{
    struct span text = {0};
    output_list(out, "remarks");
    VIEW_EACH (remark, remark, remarks_view(copy->remarks).items) {
        const ProtobufCEnumValue *kind = protobuf_c_enum_descriptor_get_value(
            &railgun__remark__kind__descriptor, (int) remark.kind);
        text = remark.has_text ? remark.text : text;
        if (copy->has_fork && remark.kind == RAILGUN__REMARK__KIND__IN_USE) {
            continue; /* nobody looks any more */
        }
        output_object(out, NULL);
        output_text(out, "kind", span_of(kind != NULL ? kind->name : "UNKNOWN"));
        if (remark.has_stream) {
            output_text(out, "stream", remark.stream);
        }
        output_text(out, "text", text);
        output_end(out);
    }
    output_end(out);
}

void show_copy(struct output *out, const Railgun__CopyInfo *info)
{
    if (info == NULL || !output_is_json(out)) {
        return;
    }
    LOCAL_BUF(bytes);
    scan_pack(&bytes, &info->base);
    struct copy_info_view copy = copy_info_view(buf_span(&bytes));
    output_object(out, "copy");
    output_text(out, "mirror", copy.mirror);
    output_text(out, "state", span_of(show_copy_state(&copy, UINT64_MAX)));
    output_text(out, "problem", show_copy_problem(&copy));
    output_number(out, copy.has_fork ? "fork" : "lag_ms", copy.has_fork ? copy.fork : copy.lag_ms);
    if (copy.source_end != 0) {
        output_number(out, "source_end", copy.source_end);
    }
    output_boolean(out, "has_remarks", copy.remarks_sum != 0);
    if (copy.has_remarks) {
        put_remarks(out, &copy);
    }
    output_end(out);
}
