/* preview: see the header. Must never decide what a change would do. */
#include "adminctl/spec/preview.h"

#include "common/base/err.h"
#include "common/show/info.h"
#include "common/show/words.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

bool preview_given;

Railgun__Scope preview_scope(const struct ctl *ctl)
{
    return ctl->partitions->is_whole ? RAILGUN__SCOPE__SCOPE_ALL : RAILGUN__SCOPE__SCOPE_STREAM;
}

int preview_show(struct ctl *ctl, const Railgun__Preview *request)
{
    LOCAL_MESSAGE(Railgun__PreviewOk, answer);
    LOCAL_BUF(text);
    int result = ASK(ctl, request, "make the plan", &answer);
    if (result != 0) {
        return result;
    }
    if (ctl->format != OUTPUT_TABLE) {
        struct output *out = report_object(ctl);
        show_preview(out, answer);
        return report_end(&out);
    }
    for (size_t i = 0; i < answer->n_diff; i++) {
        const Railgun__Diff *diff = answer->diff[i];
        buf_printf(&text, "%s: ", diff->path);
        words_escape(&text, span_or_empty(diff->current), "");
        buf_append_text(&text, " -> ");
        words_escape(&text, span_or_empty(diff->wanted), "");
        buf_printf(&text, " (%s)\n", diff->effect);
    }
    for (size_t i = 0; i < answer->n_effects; i++) {
        buf_printf(&text, "%s\n", answer->effects[i]);
    }
    buf_append_text(&text, answer->needs_allow_data_loss
                               ? "Nothing was changed. The change needs --allow-data-loss.\n"
                               : "Nothing was changed.\n");
    return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : 0;
}
