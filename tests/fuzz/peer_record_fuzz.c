/* peer_record_fuzz: any text as a file of another broker's tool. Its objects must not depend on
 * where reads split it, and each translation must be a valid line. The first byte is the size of
 * the reads. */
#include "common/base/invariant.h"
#include "common/base/json_split.h"
#include "common/base/minmax.h"
#include "common/gateways/peer_record.h"
#include "common/show/record_json.h"

enum { HEADERS_MAX = 4096 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void expect_partition(void *ud, struct span field, bool is_of_header)
{
    (void) ud;
    INVARIANT(!is_of_header && span_is(field, "partition"));
}

static void translate(struct span text)
{
    static struct record_json_header headers[HEADERS_MAX];
    struct record_json record;
    LOCAL_BUF(line);
    LOCAL_BUF(problem);
    enum peer_result result = peer_record_translate(text, &line, &problem);
    INVARIANT((result == PEER_REFUSED) == (problem.size != 0));
    if (result == PEER_TRANSLATED && text.size < HEADERS_MAX) {
        INVARIANT(record_json_parse_many(line.data, line.size, headers, HEADERS_MAX, &record,
                                         expect_partition, NULL) == NULL);
    }
}

/* Append each value, with a NUL. */
static void split(struct span text, size_t step, struct buf *values)
{
    struct json_split state = {0};
    size_t start = 0;
    size_t end = 0;
    for (enum json_split_result result = JSON_SPLIT_MORE;
         result == JSON_SPLIT_MORE || result == JSON_SPLIT_VALUE;) {
        struct span value;
        size_t used = 0;
        end = result == JSON_SPLIT_MORE ? min_u64(end + step, text.size) : end;
        result = json_split_next(&state, span_make(text.data + start, end - start),
                                 end == text.size, &value, &used);
        INVARIANT(used <= end - start && (result != JSON_SPLIT_MORE || end < text.size));
        start += used;
        if (result == JSON_SPLIT_VALUE) {
            translate(value);
            buf_append(values, value);
            buf_append_byte(values, 0);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(whole);
    LOCAL_BUF(pieces);
    if (size == 0) {
        return 0;
    }
    struct span text = span_make(data + 1, size - 1);
    translate(text);
    split(text, size, &whole);
    split(text, data[0] % 16 + 1U, &pieces);
    INVARIANT(span_equal(buf_span(&whole), buf_span(&pieces)));
    return 0;
}
