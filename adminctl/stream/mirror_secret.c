/* mirror_secret: see the header. Java's stores go into the secret, so the nodes need no files. */
#include "adminctl/stream/mirror_secret.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_conf.h"
#include "common/base/err.h"
#include "common/base/text.h"
#include "common/gateways/kafka_login.h"

enum { FILE_BYTES_MAX = 32768, SECRET_BYTES_MAX = 48 << 10 };

static int kafka_secret_make(const char *path, struct span text, struct buf *secret)
{
    LOCAL_BUF(why);
    buf_append_text(secret, "#\n"); /* a file without a login also replaces the stored secret */
    if (!kafka_login_translate(text, node_conf_load, secret, &why)) {
        return ctl_refuse(ERR_BAD_CONFIG, "%s, %s", path, buf_text(&why));
    }
    if (secret->size > SECRET_BYTES_MAX) {
        ctl_note("the certificates are too large to be sent: each node needs the "
                 "stores at the same absolute paths");
        buf_erase(secret);
        buf_append(secret, text);
    }
    return 0;
}

int mirror_secret_read(const char *from, const char *path, struct buf *secret)
{
    LOCAL_SECRET(text);
    int result = node_conf_load_secret("--secret-file", path, FILE_BYTES_MAX, &text);
    if (result != 0) {
        return result;
    }
    if (text_trim(buf_span(&text)).size == 0) {
        return ctl_usage("the file of --secret-file is empty");
    }
    if (span_begins_with(span_of(from), span_of("kafka://"))) {
        return kafka_secret_make(path, buf_span(&text), secret);
    }
    buf_append(secret, text_trim(buf_span(&text)));
    return 0;
}
