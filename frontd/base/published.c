/* published: see the header. Owns nothing: the files are read each time, so a new address holds as
 * soon as it is written. */
#include "frontd/base/published.h"

#include <fcntl.h>

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/run/conf_text.h"
#include "common/store/fs.h"
#include "common/wire/cluster.h"

#include "frontd/base/settings.h"

enum { FILE_BYTES_MAX = CLUSTER_NODES_MAX * 2 * ADVERTISE_TEXT_SIZE };

bool published_has_file(const struct settings *settings)
{
    return settings->kafka.is_enabled && settings->kafka_published.is_enabled &&
           or_empty(settings->kafka_published_brokers)[0] != '\0';
}

bool published_load(const struct settings *settings, struct buf *lines)
{
    if (!published_has_file(settings)) {
        return true;
    }
    LOCAL_FD(fd, open(settings->kafka_published_brokers, O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    if (fd < 0 || conf_text_load(fd, FILE_BYTES_MAX, lines) != 0) {
        buf_reset(lines);
        return false;
    }
    return true;
}

static bool parse(struct span text, struct advertised *ret_address)
{
    char copy[ADVERTISE_TEXT_SIZE];
    return str_copy(copy, sizeof(copy), text) == 0 && advertise_parse(copy, ret_address) == NULL &&
           ret_address->host[0] != '\0';
}

struct advertised published_find(const struct settings *settings, struct span lines,
                                 struct span inner)
{
    struct advertised found = {0};
    LOCAL_BUF(announced);
    while (lines.size != 0) {
        struct span line = text_trim(str_take(&lines, '\n'));
        if (span_equal(str_take(&line, ' '), inner) && parse(text_trim(line), &found)) {
            return found;
        }
    }
    if (fs_load(settings->daemon.run_dir, ADVERTISE_FILE, ADVERTISE_TEXT_SIZE, &announced) != 0 ||
        !parse(buf_span(&announced), &found)) {
        (void) advertise_parse(settings->kafka_published.advertise, &found); /* it was checked */
    }
    return found;
}
