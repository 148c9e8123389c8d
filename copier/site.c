/* site: see the header. */
#include "copier/site.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/bindings.h"
#include "common/wire/fields.h"
#include "common/wire/mirror.h"

enum {
    LIST_ITEMS_MAX = 2000,
    STAY_US = 2000000, /* the shortest stay at a node, because all may be outdated */
};

void site_leave_outdated(struct rg_client *client, const struct call *call)
{
    if (call->result == ERR_NO_QUORUM &&
        span_is(error_view(call->ret_body.bytes).detail, NODE_IS_OUTDATED) &&
        client->state == CLIENT_UP && client->addresses.count > 1 &&
        client_now_us() >= client->up_since_us + STAY_US) {
        client->scout.has_found = true;
        client->scout.found = (client->address_index + 1) % client->addresses.count;
        client_wake(client);
    }
}

int site_ask(struct rg_client *client, uint32_t field, uint32_t ok_field, struct buf *body)
{
    struct call call = {.field = field, .body = *body};
    client_lock(client);
    int result = call_ask_locked(client, &call, ok_field);
    if (result == ERR_CLOSED && client->last_detail[0] != 0) {
        (void) error_note(result, "%s", client->last_detail);
    }
    site_leave_outdated(client, &call);
    client_unlock(client);
    *body = (struct buf){0};
    buf_append(body, call.ret_body.bytes);
    call_release(&call);
    return result;
}

static void wake_asker(struct call *call)
{
    (void) pthread_cond_signal(call->ud);
}

int site_ask_all(struct rg_client *client, uint32_t field, struct buf *bodies, size_t count)
{
    struct call *calls = mem_new_array(count + 1, sizeof(*calls));
    pthread_cond_t answered;
    int result = 0;
    cond_init(&answered);
    client_lock(client);
    for (size_t i = 0; i < count; i++) {
        calls[i] = (struct call){
            .field = field, .body = bodies[i], .on_done = wake_asker, .ud = &answered};
        call_start(client, &calls[i], client_request_deadline(client, client_now_us()));
    }
    for (size_t i = 0; i < count; i++) {
        while (calls[i].is_open) {
            (void) pthread_cond_wait(&answered, &client->lock);
        }
        if (result == 0 && calls[i].result != 0) {
            result = error_note_body(calls[i].result, calls[i].ret_body.bytes);
        }
        bodies[i] = (struct buf){0};
        buf_append(&bodies[i], calls[i].ret_body.bytes);
        call_release(&calls[i]);
    }
    client_unlock(client);
    (void) pthread_cond_destroy(&answered);
    mem_free(calls);
    return result;
}

int site_describe(struct rg_client *client, struct span stream, struct buf *room,
                  struct stream_info_view *ret_info)
{
    VIEW_WRITE(room, describe, .kind = RAILGUN__KIND__KIND_STREAM, .name = stream);
    int result = SITE_ASK(client, DESCRIBE, room);
    *ret_info =
        stream_info_view(result == 0 ? describe_ok_view(buf_span(room)).stream : span_of(""));
    return result;
}

int site_change_bindings(struct rg_client *client, struct ensure_view object,
                         struct binding_change_view change)
{
    int result = 0;
    for (struct binding_change_view part; result == 0 && bindings_take_part(&change, &part);) {
        LOCAL_BUF(body);
        object.binding_change_view = &part;
        ensure_view_write(&body, &object);
        result = SITE_ASK(client, ENSURE, &body);
    }
    return result;
}

int site_list_all(struct rg_client *client, struct list_view request, struct buf *out)
{
    LOCAL_BUF(after);
    for (bool has_more = true; has_more;) {
        LOCAL_BUF(body);
        request.after = buf_span(&after);
        request.limit = LIST_ITEMS_MAX;
        list_view_write(&body, &request);
        int result = SITE_ASK(client, LIST, &body);
        if (result != 0) {
            return result;
        }
        struct list_ok_view page = list_ok_view(buf_span(&body));
        struct list_item_view last = list_item_view(view_last_bytes(page.items));
        buf_append(out, page.encoded);
        last.name = page.has_last ? page.last : last.name;
        buf_set(&after, last.name);
        buf_append_text(&after, request.stream.size != 0 ? "/" : "");
        buf_append(&after, last.group);
        has_more = page.more && last.name.size != 0;
    }
    return 0;
}

int site_list(struct rg_client *client, struct span stream, struct buf *out)
{
    struct list_view request = {.stream = stream, .counts = stream.size == 0};
    request.kind = stream.size != 0 ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    return site_list_all(client, request, out);
}

int site_read(struct rg_client *client, struct read_view read, uint64_t below, struct page *page)
{
    struct start_view start = {.at = RAILGUN__START__AT__AT_OFFSET, .offset = page->next};
    read.start_view = &start;
    read.takes_skips = true;
    for (;; start = (struct start_view){.at = RAILGUN__START__AT__AT_FIRST}) {
        LOCAL_BUF(body);
        read_view_write(&body, &read);
        int result = SITE_ASK(client, READ, &body);
        if (result != ERR_OUT_OF_RANGE || start.offset == 0 ||
            error_view(buf_span(&body)).first_offset <= start.offset) {
            return result == 0 ? page_take(page, buf_span(&body), below) : result;
        }
    }
}

int site_state(struct rg_client *client, struct span stream, struct span id,
               struct source_state *ret_state, struct buf *ret_head)
{
    LOCAL_BUF(after);
    do {
        LOCAL_BUF(body);
        VIEW_WRITE(&body, read_state, .stream = stream, .stream_id = id, .after = buf_span(&after),
                   .known_view = &ret_state->known, .takes_patches = true,
                   .head_only = ret_state->head_only, .takes_jobs = true, .takes_queues = true,
                   .copier_view = ret_state->copier.end != 0 ? &ret_state->copier : NULL);
        int result = SITE_ASK(client, READ_STATE, &body);
        if (result != 0) {
            return result;
        }
        struct read_state_ok_view part = read_state_ok_view(buf_span(&body));
        struct source_state_view state = source_state_view(part.state);
        if (offset_set_read(&ret_state->removed, state.removed) != 0) {
            return error_note(ERR_PROTOCOL, "the state of the stream is malformed");
        }
        VIEW_EACH (source_group, group, state.groups) {
            pb_append_bytes(&ret_state->groups, SOURCE_STATE__GROUPS, group.encoded);
        }
        VIEW_EACH (stream_end, need, state.needs) {
            pb_append_bytes(&ret_state->needs, SOURCE_STATE__NEEDS, need.encoded);
        }
        ret_state->needs_all |= state.needs_all;
        ret_state->keep_from = state.keep_from;
        ret_state->end = state.end_offset;
        ret_state->frozen = state.frozen;
        ret_state->epochs_above = max_u64(ret_state->epochs_above, state.epochs_above);
        if (after.size == 0) {
            ret_state->first = state.first_offset;
            ret_state->round = state.round;
            ret_state->erasure = state.erasure;
            buf_set(&ret_state->timer_mark, state.timer_mark);
            ret_state->same_groups = state.same_groups;
            ret_state->mark = state_mark_view(state.mark);
            ret_state->mark.encoded = (struct span){0};
            buf_reset(ret_head);
            pb_append_without(ret_head, part.encoded, READ_STATE_OK__STATE);
            id = read_state_ok_view(buf_span(ret_head)).stream_id;
        }
        if (ret_state->erasure != 0 && state.first_offset > ret_state->first) {
            /* A later part lists no removed offsets below its own first offset. */
            offset_set_add(&ret_state->removed, ret_state->first, state.first_offset - 1);
        }
        buf_set(&after, part.next);
    } while (after.size != 0);
    return 0;
}

void source_state_release(struct source_state *self)
{
    offset_set_release(&self->removed);
    buf_release(&self->needs);
    buf_release(&self->timer_mark);
    buf_release(&self->groups);
    buf_release(&self->remarks);
    buf_release(&self->unread);
    buf_release(&self->problem);
    *self = (struct source_state){0};
}

void site_put_remarks(struct rg_client *client, const struct copy_info_view *info,
                      struct buf *remarks, struct copy_view *request)
{
    client_lock(client);
    uint64_t bytes_max = min_u64(client->limits.frame_bytes_max / 2, MIRROR_REMARKS_BYTES_MAX);
    client_unlock(client);
    remarks_pack(remarks, bytes_max);
    if (info->remarks_sum != mirror_remarks_sum(buf_span(remarks))) {
        request->has_remarks = true;
        request->remarks = buf_span(remarks);
    }
}

int site_explain(int result, const char *place, struct buf *why)
{
    if (result != 0 && why->size == 0) {
        buf_printf(why, "%s %s: %s", err_name(result), place, rg_last_error(NULL));
    }
    return result;
}
