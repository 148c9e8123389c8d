/* kafka_login_fuzz: any text as the secret of a mirror from Kafka. A refusal must have a reason. */
#include "common/base/invariant.h"
#include "copier/kafka/private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(secret);
    LOCAL_BUF(why);
    buf_append(&secret, span_make(data, size));
    rd_kafka_conf_t *conf = login_conf(buf_text(&secret), &why);
    INVARIANT((conf == NULL) == (why.size != 0));
    if (conf != NULL) {
        rd_kafka_conf_destroy(conf);
    }
    return 0;
}
