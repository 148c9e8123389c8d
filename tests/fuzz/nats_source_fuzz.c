/* nats_source_fuzz: any text as the secret of a mirror from NATS, and as its source's answer. */
#include "copier/nats/private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(text);
    LOCAL_OBJECT(info);
    struct source source = {0};
    natsOptions *options = NULL;
    buf_append(&text, span_make(data, size));
    (void) natsOptions_Create(&options);
    (void) login_apply(&source, buf_text(&text), options);
    natsOptions_Destroy(options);
    buf_release(&source.secret);
    api_items(span_make(data, size), &text);
    if (jet_answer_read(&info, span_make(data, size))) {
        api_config(&info, "config", &text);
    }
    return 0;
}
