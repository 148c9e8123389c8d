/* binding_fuzz: the name of an outside identity. Its stored spelling must stand for itself. */
#include "common/access/binding.h"
#include "common/base/invariant.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(stored);
    LOCAL_BUF(again);
    if (binding_normalize(span_make(data, size), &stored) == NULL) {
        const char *problem = binding_normalize(buf_span(&stored), &again);
        INVARIANT(problem == NULL && span_equal(buf_span(&stored), buf_span(&again)));
    }
    return 0;
}
