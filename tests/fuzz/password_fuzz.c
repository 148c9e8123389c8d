/* password_fuzz: the text of an imported password. What is accepted must be fit to be stored. */
#include "common/access/password.h"
#include "common/base/invariant.h"
#include "common/wire/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { QUICK_US = 1000 };
    struct password_room room;
    Railgun__UserBinding binding = {MESSAGE(user_binding)};
    if (password_import(span_make(data, size), &room, &binding) == NULL) {
        INVARIANT(password_problem(&binding) == NULL);
        INVARIANT(password_cost(&binding) != 0);
        if (password_cost(&binding) < QUICK_US) {
            INVARIANT(password_check(&binding, span_make(data, size)).size == 0);
        }
    }
    return 0;
}
