/* labels_fuzz: any bytes as labels. As fields, they must leave nothing of the gateways among the
 * labels, and must give the same state. */
#include "common/base/invariant.h"
#include "common/gateways/gateway_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(enum gateway_kind kind, struct span labels)
{
    LOCAL_BUF(fields);
    struct gateway_state old = gateway_state_of_labels(kind, labels);
    struct span spec = gateway_state_write(&old, span_of(""), &fields);
    struct gateway_state state = gateway_state_of(kind, spec);
    struct gateway_state left = gateway_state_of_labels(kind, state.labels);
    INVARIANT(!gateway_state_is_given(&left));
    INVARIANT(gateway_state_is_given(&old) || span_equal(state.labels, labels));
    INVARIANT(gateway_state_difference(&old, &state) == NULL);
    INVARIANT(gateway_state_invalid_field(&state) == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check(GATEWAY_STREAM, span_make(data, size));
    check(GATEWAY_GROUP, span_make(data, size));
    return 0;
}
