/* partitions: lists the streams of a Kafka topic. */
#include "common/base/label.h"
#include "common/base/mem.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

enum { LABELLED_MAX = 1000 };

/* Version 0.3.0 tells only their number, in a label. Its partitions all have the usual names. */
static size_t labelled_count(const Railgun__StreamSpec *spec)
{
    struct span labels = span_or_empty(spec != NULL ? spec->labels : NULL);
    uint64_t count = 0;
    bool is_number = str_to_u64(label_of(labels, "kafka.partitions"), &count) == 0;
    return is_number && count > 1 && count <= LABELLED_MAX ? count : 1;
}

int rg_stream_partitions(struct rg_client *client, const char *stream,
                         struct rg_partitions *ret_partitions)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(stream), WITH(only_settings, true),
                                 WITH(partitions, true)};
    int result =
        admin_check(client, "rg_stream_partitions", stream != NULL && ret_partitions != NULL);
    result = result == 0 ? ADMIN_ASK(client, DESCRIBE, &request, true, &ok) : result;
    if (result != 0 || ok->stream == NULL) {
        return result != 0 ? result : error_note(ERR_PROTOCOL, "the answer cannot be read");
    }
    size_t named = ok->stream->n_partition_streams;
    size_t count = named != 0 ? named : labelled_count(ok->stream->spec);
    char **streams = MEM_NEW_ARRAY(count, char *);
    for (size_t i = 0; i < count; i++) {
        streams[i] = mem_strdup(named != 0 ? ok->stream->partition_streams[i]
                                : i == 0   ? stream
                                           : STR_FORMAT(300, "%s._p%zu", stream, i));
    }
    *ret_partitions = (struct rg_partitions){streams, count};
    return 0;
}

void rg_partitions_free(struct rg_partitions *partitions)
{
    if (partitions != NULL) {
        for (size_t i = 0; i < partitions->count; i++) {
            mem_free(partitions->streams[i]);
        }
        mem_free(partitions->streams);
        *partitions = (struct rg_partitions){0};
    }
}
