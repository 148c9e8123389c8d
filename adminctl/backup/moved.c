/* moved: see the header. Must not fail because of a stream that it does not back up. */
#include "adminctl/backup/moved.h"

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_vhost.h"
#include "common/wire/offset_set.h"
#include "common/wire/series.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

struct joining {
    struct ctl *ctl;
    uint64_t id;
};

static Railgun__ReadState question(const char *stream, Railgun__Copier *copier)
{
    return (Railgun__ReadState){MESSAGE(read_state),      .stream = borrowed(stream),
                                WITH(head_only, true),    WITH(takes_jobs, true),
                                WITH(takes_queues, true), .copier = copier};
}

/* Returns whether a series has begun. */
static bool join(const struct joining *self, const char *stream)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    Railgun__Copier copier = {MESSAGE(copier), WITH(id, self->id), WITH(end, SERIES_JOIN)};
    Railgun__ReadState request = question(stream, &copier);
    return ASK_QUIETLY(self->ctl, &request, &answer, NULL) == 0 && answer->state != NULL &&
           answer->state->keep_from != 0;
}

static int join_listed(void *ud, const Railgun__ListItem *item)
{
    if (item->spec != NULL && item->spec->queue && !item->spec->transient) {
        (void) join(ud, item->name); /* if it fails, so does that queue's own backup */
    }
    return 0;
}

static bool is_of_vhost(const char *stream, const Railgun__StreamSpec *spec)
{
    LOCAL_BUF(packed);
    scan_pack(&packed, &spec->base);
    return amqp_vhost_has(
        &(struct list_item_view){.name = span_of(stream), .spec = buf_span(&packed)});
}

/* The relay stands for the vhost, so only the first backup has to ask all queues. */
int moved_join_series(struct ctl *ctl, const char *stream)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    Railgun__Describe describe = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                  .name = borrowed(stream), WITH(only_settings, true)};
    struct joining self = {ctl, hash_bytes(span_of(stream), 0)};
    if (ASK_QUIETLY(ctl, &describe, &found, NULL) != 0 || found->stream == NULL ||
        found->stream->spec == NULL || !is_of_vhost(stream, found->stream->spec) ||
        !join(&self, AMQP_RELAY_STREAM)) {
        return 0;
    }
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                          WITH(counts, true)};
    return namespaces_walk(ctl, &list, "list the queues", join_listed, &self);
}

static int list_moved(struct ctl *ctl, const char *stream, const char *what,
                      struct offset_set *ret_moved)
{
    for (uint64_t from = 0;;) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        Railgun__Copier copier = {MESSAGE(copier), WITH(end, SERIES_LIST)};
        Railgun__ReadState request = question(stream, &copier);
        request.has_runs_from = true;
        request.runs_from = from;
        int result = ASK(ctl, &request, what, &answer);
        struct range run;
        if (result != 0 || answer->state == NULL ||
            offset_set_read(ret_moved, bytes_of(answer->state->removed)) != 0 ||
            !offset_set_find_from(ret_moved, from, &run)) {
            return result;
        }
        do {
            from = run.last + 1;
        } while (offset_set_find_from(ret_moved, from, &run));
    }
}

int moved_read(struct ctl *ctl, const struct backup *backup, struct buf *batch)
{
    LOCAL_OFFSET_SET(moved);
    const char *what = STR_FORMAT(320, "back up the moved messages of '%.255s'", backup->name);
    int result =
        is_of_vhost(backup->name, backup->spec) ? list_moved(ctl, backup->name, what, &moved) : 0;
    struct range run;
    for (uint64_t at = 0; result == 0 && offset_set_find_from(&moved, at, &run) &&
                          run.first < backup->next_offset;) {
        LOCAL_MESSAGE(Railgun__ReadOk, page);
        LOCAL_BUF(records);
        Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                                WITH(offset, run.first)};
        uint64_t count = min_u64(run.last + 1, backup->next_offset) - run.first;
        Railgun__Read request = {MESSAGE(read), .stream = backup->name, .start = &start,
                                 WITH(max_records, (uint32_t) min_u64(count, UINT16_MAX)),
                                 WITH(for_copy, true)};
        result = ASK(ctl, &request, what, &page);
        if (result != 0) {
            return result;
        }
        bool has_them = page->batch != NULL && page->base_offset == run.first;
        if (has_them) {
            scan_pack(&records, &page->batch->base);
            buf_append(batch, buf_span(&records));
        }
        at = max_u64(run.first + 1, page->base_offset + (has_them ? page->count : 0));
    }
    return result;
}
