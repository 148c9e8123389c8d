/* receipts_fuzz: any bytes as the body of an acknowledgement, and of a commit. Receipts that are
 * accepted must be the same after writing and reading them. */
#include "common/base/invariant.h"

#include "frontd/http/api/commit.h"
#include "frontd/http/api/receipts.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf read = {0};
    struct buf text = {0};
    struct buf again = {0};
    if (receipts_read(span_make(data, size), &read) == NULL) {
        const struct receipt *receipts = (const void *) read.data;
        buf_append_byte(&text, '[');
        for (size_t i = 0; i < read.size / sizeof(*receipts); i++) {
            buf_append_text(&text, i != 0 ? "," : "");
            receipt_append(&text, &receipts[i]);
        }
        buf_append_byte(&text, ']');
        const char *problem = receipts_read(buf_span(&text), &again);
        INVARIANT(problem == NULL && span_equal(buf_span(&read), buf_span(&again)));
    }
    struct commit_counts counts;
    LOCAL_BUF(why);
    INVARIANT(commit_read(span_make(data, size), (struct commit_editor){0}, &text, &why, &counts) !=
                  NULL ||
              (counts.receipts != 0 && counts.records >= counts.outputs));
    buf_release(&read);
    buf_release(&text);
    buf_release(&again);
    return 0;
}
