/* Each command that names a stream must say what it does with a Kafka topic. */
/* @rooms adminctl/backup adminctl/messages adminctl/spec adminctl/stream */
#include "adminctl/base/partitions.h"

#include "tests/lib/test.h"

static bool names_stream(const char *usage)
{
    /* A mirror chooses whole topics, and skips one record. A benchmark measures one stream. */
    if (strstr(usage, "adminctl mirror ") != NULL || strstr(usage, "adminctl bench ") != NULL) {
        return false;
    }
    const char *name = strstr(usage, " NAME");
    return strstr(usage, "STREAM") != NULL || strstr(usage, "SOURCE") != NULL ||
           (strstr(usage, "adminctl stream ") != NULL && name != NULL &&
            name == strchr(usage + strlen("adminctl stream "), ' '));
}

TEST(each_command_that_names_a_stream_knows_partitions)
{
    LOCAL_BUF(forgotten);
    unsigned count = 0;
    for (size_t i = 0; command_tables[i] != NULL; i++) {
        for (const struct command *row = command_tables[i]; row->usage != NULL; row++) {
            const struct partitions_rule *rule = row->partitions;
            bool asks = rule != NULL && (rule->question != NULL || rule->question_of != NULL);
            count += names_stream(row->usage);
            if (names_stream(row->usage) &&
                (rule == NULL || (strstr(row->usage, "--yes") != NULL && !asks))) {
                buf_printf(&forgotten, "%s\n", row->usage);
            }
        }
    }
    ck_assert_str_eq(buf_text(&forgotten), "");
    ck_assert_uint_gt(count, 40);
}
