/* push_fuzz: what a receiver answers, and what an operator gives as a secret, as headers or as
 * push.allow. The whole input is tried as each of them. */
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/run/networks.h"
#include "common/wire/pb.h"
#include "common/wire/push_secret.h"
#include "pushd/allow.h"
#include "pushd/answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const long statuses[] = {200, 409, 429};
    char *text = mem_text(data, size);
    struct answer answer;
    struct buf key = {0};
    struct answer_body body = {0};
    (void) answer_body_add(&body, span_make(data, size));
    body.size += size % 2; /* half of the inputs are read by their outline */
    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        answer_read(&(struct answer_source){statuses[i], &body, text, 1, true, span_of("a secret")},
                    &answer);
        INVARIANT(pb_is_text(span_of(answer.quote)));
        INVARIANT(answer.kind != ANSWER_WAIT || answer.value <= UINT64_C(7) * 24 * 3600 * 1000);
    }
    answer_put_text(answer.text, text);
    INVARIANT(pb_is_text(span_of(answer.text)));
    INVARIANT((push_secret_read(span_make(data, size), &key) == 0) == (key.size >= 24));
    (void) push_headers_problem(span_make(data, size));
    if (networks_are_valid(text)) {
        (void) allow_address(text, false, &(union address){.in.sin_family = AF_INET});
    }
    answer_body_release(&body);
    buf_release(&key);
    mem_free(text);
    return 0;
}
