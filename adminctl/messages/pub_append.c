/* pub_append: `pub --if-offset`, which appends all lines to one key under a condition. Must never
 * store a part of the input. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"

#include "adminctl/messages/pub.h"
#include "adminctl/records/message.h"

static int show(const struct pub *self, size_t count, struct rg_appended appended)
{
    if (self->is_brief) {
        LOCAL_BUF(text);
        buf_printf(&text, "%s in %s; the key is at offset %" PRIu64 "\n",
                   appended.is_duplicate ? "already stored" : "stored", self->stream,
                   appended.offset);
        return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    struct output *out = report_object(self->ctl);
    output_text(out, "stream", span_of(self->stream));
    output_number(out, "published", count);
    output_number(out, "offset", appended.offset);
    output_boolean(out, "duplicate", appended.is_duplicate);
    return report_end(&out);
}

static int send_all(struct pub *self, const struct pub_batch *batch, uint64_t if_offset)
{
    struct rg_appended appended = {0};
    int result = ctl_connect(self->ctl);
    if (result != 0) {
        return result;
    }
    int error = rg_append(self->ctl->client, pub_address(self), NULL, self->template.key, if_offset,
                          batch->messages, batch->count, &appended);
    if (error == RG_ERR_WRONG_OFFSET) {
        return ctl_fail_with(error, STR_FORMAT(64, "the key has offset %" PRIu64, appended.offset),
                             "read the key, then decide again", "nothing is stored in stream '%s'",
                             self->stream);
    }
    if (error < 0) {
        return CTL_FAIL_CALL(self->ctl, error, "%s in stream '%s'",
                             error == RG_ERR_TIMEOUT ? "unknown whether the lines are stored"
                                                     : "nothing is stored",
                             self->stream);
    }
    return show(self, batch->count, appended);
}

int pub_append(struct pub *self, struct lines *lines, uint64_t if_offset)
{
    struct pub_batch *batch = MEM_NEW(struct pub_batch);
    int error = pub_batch_fill_all(batch, self, lines);
    int result = 0;
    if (error == ERR_TOO_LARGE) {
        result = ctl_refuse(error, "nothing is stored: an append is one batch of at most %d lines",
                            PUB_BATCH_LINES);
    } else if (error < 0) {
        result = ctl_fail(self->ctl, error, NULL, "nothing is stored: cannot read the input");
    } else if (batch->count == 0) {
        result = ctl_usage("pub: --if-offset needs at least one line");
    } else {
        result = send_all(self, batch, if_offset);
    }
    pub_batch_destroy(&batch);
    pub_note_encoding(self, lines);
    return result;
}
