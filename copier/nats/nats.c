/* nats: the copier for JetStream: its readers, and the states of streams. */
#include "common/tls/system_trust.h"
#include "copier/nats/private.h"

enum {
    THREADS = 16,
    HELD_US = 7000000, /* until the next state */
};

static int reader_open(struct source *source, const char *name, struct reader **ret_reader,
                       struct buf *why)
{
    (void) why;
    *ret_reader = MEM_NEW(struct reader);
    (*ret_reader)->connection = source->connection;
    (*ret_reader)->consumers = hash_new();
    jet_show_name(&(*ret_reader)->name, span_of(name), false);
    return 0;
}

static void reader_close(struct reader *self)
{
    fetch_end(self);
    buf_release(&self->name);
    buf_release(&self->spec);
    buf_release(&self->remarks);
    consumers_release(&self->consumers);
    offset_set_release(&self->removed);
    keys_release(&self->keys);
    mem_free(self);
}

/* No page has messages of two consumers, so only the connection counts. */
static uint64_t reader_connection(struct reader *self)
{
    return connection_losses(self->connection);
}

/* A promotion needs a copy that ends where its last state ends. So a stream to which the server
 * writes is copied from state to state. */
static uint64_t held_end(const struct reader *self)
{
    return client_now_us() < self->held_until_us ? self->state_end : UINT64_MAX;
}

static int reader_read(struct reader *self, size_t bytes_max, struct page *page, struct buf *why)
{
    uint64_t end = max_u64(held_end(self), page->from);
    int result = page->from < end ? fetch_page(self, bytes_max, page, why) : 0;
    if (page->next >= end) {
        page_cut(page, end);
        page->is_at_end = true;
    }
    return result;
}

static int reader_describe(struct reader *self, struct source_info *ret_info, struct buf *why)
{
    int result = self->is_fresh ? 0 : stream_ask(self, false, why);
    self->is_fresh = false;
    if (result == 0 && stream_kept(self, self->first, self->end) < self->messages) {
        buf_append_text(why, "NATS counts messages that it does not send: they may be damaged");
        return ERR_CORRUPT;
    }
    buf_printf(&ret_info->id, "%" PRIx64, self->created_us);
    buf_append(&ret_info->spec, buf_span(&self->spec));
    buf_append(&ret_info->remarks, buf_span(&self->remarks));
    ret_info->may_id_move = !self->keeps_created;
    ret_info->end = min_u64(self->end, held_end(self));
    ret_info->first = min_u64(self->first, ret_info->end);
    return result;
}

static int motion_note(struct reader *self, struct source_state *state, struct buf *why)
{
    bool has_client = true;
    int result = self->state_end != 0
                     ? events_find_client(self, self->state_end, state->end, &has_client, why)
                     : 0;
    if (result != 0) {
        return result;
    }
    self->clients_end = has_client ? state->end : self->clients_end;
    state->motion += self->clients_end;
    /* In a busy table, a key would vanish if its newer message were held back. */
    if (events_are_stored(self) && (state->motion == self->motion || !self->traits.is_table)) {
        self->held_until_us = client_now_us() + HELD_US;
    }
    self->motion = state->motion;
    self->state_end = state->end;
    return 0;
}

static int reader_state(struct reader *self, uint64_t since_us, struct source_state *ret_state,
                        struct buf *why)
{
    LOCAL_BUF(items);
    LOCAL_BUF(missing);
    self->held_until_us = 0;
    int result = self->has_no_consumers ? stream_ask(self, false, why) : 0;
    if (result == 0 && !self->has_no_consumers) {
        result = api_list(self->connection, "CONSUMER.LIST.", buf_text(&self->name), &items,
                          &missing, why);
        result = result == 0 ? stream_ask(self, false, why) : result;
    }
    if (result == 0 && removed_are_unknown(self) &&
        (self->end == self->state_end || since_us >= self->search_due_us)) {
        result = removed_search(self, why);
    }
    if (result == 0) {
        result = consumers_add(self, buf_span(&items), buf_span(&missing), ret_state, why);
    }
    /* The end must include the messages that have displaced those which were found removed. */
    result = result == 0 && !self->is_fresh ? stream_ask(self, false, why) : result;
    ret_state->first = self->first;
    ret_state->end = self->end;
    (void) offset_set_add_from(&ret_state->removed, &self->removed, self->first, self->end);
    return result == 0 ? motion_note(self, ret_state, why) : result;
}

int main(int argc, char **argv)
{
    static const struct source_type type = {.threads = THREADS,
                                            .connect = connection_open,
                                            .list = streams_list,
                                            .open = reader_open,
                                            .close = reader_close,
                                            .connection = reader_connection,
                                            .describe = reader_describe,
                                            .state = reader_state,
                                            .read = reader_read,
                                            .find_client = events_find_client,
                                            .peek = fetch_one};
    tls_share_system_trust(); /* with libnats */
    return copier_main(argc, argv, &type);
}
