/* kafka_login_fuzz: any text as Kafka's properties. What follows the first NUL is each store that
 * they name. A refusal must have a reason, and a value must be read as it was written. */
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/gateways/kafka_login.h"
#include "common/gateways/properties.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct span store;

static int store_load(const char *path, size_t size_max, struct buf *out)
{
    (void) path;
    (void) size_max;
    buf_append(out, store);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(out);
    LOCAL_BUF(why);
    store = span_make(data, size);
    struct span text = str_take(&store, '\0');
    bool is_accepted = kafka_login_translate(text, store_load, &out, &why);
    INVARIANT(is_accepted == (why.size == 0));

    LOCAL_BUF(name);
    LOCAL_BUF(value);
    buf_reset(&out);
    properties_add(&out, "name", span_make(data, size));
    struct properties written = {.rest = buf_span(&out)};
    INVARIANT(properties_next(&written, &name, &value));
    INVARIANT(span_equal(buf_span(&value), span_make(data, size)));
    return 0;
}
