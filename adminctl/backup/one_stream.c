/* one_stream: see the header. Prints nothing. */
#include "adminctl/backup/one_stream.h"

#include "common/base/err.h"

#include "adminctl/base/request.h"

static int describe(struct ctl *ctl, const char *stream, Railgun__DescribeOk **ret_answer)
{
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(stream), WITH(partitions, true)};
    int error = ASK_QUIETLY(ctl, &request, ret_answer, NULL);
    return error == 0 && (*ret_answer)->stream == NULL ? ERR_PROTOCOL : error;
}

int one_stream_open(struct ctl *ctl, const char *stream, struct rg_start start,
                    struct rg_reader **ret_reader)
{
    return one_stream_open_with(ctl, stream, start, &(struct rg_read_options){0}, ret_reader);
}

int one_stream_open_with(struct ctl *ctl, const char *stream, struct rg_start start,
                         const struct rg_read_options *options, struct rg_reader **ret_reader)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int error = describe(ctl, stream, &answer);
    if (error != 0) {
        return error;
    }
    bool is_topic = answer->stream->n_partition_streams > 1;
    return rg_reader_open_with(ctl->client,
                               is_topic ? answer->stream->partition_streams[0] : stream, start,
                               options, ret_reader);
}

int one_stream_ends(struct ctl *ctl, const char *stream, uint64_t *ret_first, uint64_t *ret_next)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int error = describe(ctl, stream, &answer);
    if (error == 0) {
        *ret_first = answer->stream->first_offset;
        *ret_next = answer->stream->next_offset;
    }
    return error;
}
