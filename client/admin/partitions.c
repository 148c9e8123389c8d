/* partitions: lists the streams of a Kafka topic. */
#include "common/base/mem.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

int rg_stream_partitions(struct rg_client *client, const char *stream,
                         struct rg_partitions *ret_partitions)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(stream), WITH(only_settings, true),
                                 WITH(partitions, true)};
    int result =
        admin_check(client, "rg_stream_partitions", stream != NULL && ret_partitions != NULL);
    result = result == 0 ? ADMIN_ASK(client, DESCRIBE, &request, &ok) : result;
    if (result != 0 || ok->stream == NULL || ok->stream->n_partition_streams == 0) {
        return result != 0 ? result : error_note(ERR_PROTOCOL, "the answer cannot be read");
    }
    size_t count = ok->stream->n_partition_streams;
    char **streams = MEM_NEW_ARRAY(count, char *);
    for (size_t i = 0; i < count; i++) {
        streams[i] = mem_strdup(ok->stream->partition_streams[i]);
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
