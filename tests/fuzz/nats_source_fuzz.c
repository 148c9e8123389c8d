/* nats_source_fuzz: any text as the secret of a mirror from NATS, and as its source's answer. */
#include "copier/nats/private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(text);
    LOCAL_OBJECT(info);
    struct credentials login = {0};
    natsOptions *options = NULL;
    buf_append(&text, span_make(data, size));
    (void) natsOptions_Create(&options);
    (void) login_apply(&login, buf_text(&text), options);
    natsOptions_Destroy(options);
    credentials_release(&login);
    struct addresses servers = {0};
    relay_info_take(&text, &servers, 0);
    addresses_release(&servers);
    api_items(span_make(data, size), &text);
    if (jet_answer_read(&info, span_make(data, size))) {
        (void) api_keeps_created(&info);
        api_config(&info, "config", &text);
    }
    return 0;
}
