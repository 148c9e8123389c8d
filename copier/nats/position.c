/* position: finds where a consumer must resume. NATS tells only a part of that. Must never pass a
 * message that the consumer has not finished: in doubt, it gets the message again. */
#include "common/base/json.h"
#include "common/base/key_filter.h"
#include "copier/nats/private.h"

enum {
    CLOCKS_DIFFER_US = 1000000, /* between the servers of a cluster */
    PAGE_BYTES = 1 << 20,
    COUNTED_MAX = 1024,
    COUNTED_BYTES_MAX = 4 << 20,
    STRIDE_MIN = 1024,
    STRIDE_MAX = 1 << 20,
};

/* Raise `low`, at most to `end`, past the messages from before the consumer's start. */
static int search_time(struct reader *self, const struct jet_object *info,
                       const struct jet_object *config, uint64_t *low, uint64_t end,
                       struct buf *why)
{
    uint64_t us = jet_time_read(jet_text(info, "created"));
    us -= min_u64(us, jet_json(info, "cluster").size != 0 ? CLOCKS_DIFFER_US : 0);
    if (span_is(jet_text(config, "deliver_policy"), "by_start_time")) {
        us = min_u64(us, jet_time_read(jet_text(config, "opt_start_time")));
    }
    LOCAL_BUF(filters);
    api_items(jet_json(config, "filter_subjects"), &filters);
    if (filters.size == 0) {
        struct span only = jet_text(config, "filter_subject");
        json_quoted(&filters, only.size != 0 ? only : span_of(">"));
    }
    int result = 0;
    for (struct span rest = buf_span(&filters); rest.size != 0;) {
        struct span filter = str_take(&rest, '\0');
        for (uint64_t high = end; result == 0 && *low < high;) {
            uint64_t at = high - 1 - min_u64(end - high, (high - *low) / 2);
            LOCAL_OBJECT(answer);
            LOCAL_OBJECT(message);
            LOCAL_BUF(body);
            buf_printf(&body, "{\"seq\":%" PRIu64 ",\"next_by_subj\":", at);
            buf_append(&body, filter);
            buf_append_byte(&body, '}');
            result = api_ask(self->connection, "STREAM.MSG.GET.", buf_text(&self->name),
                             buf_text(&body), &answer, why);
            bool is_older = jet_answer_read(&message, jet_json(&answer, "message")) &&
                            message.count != 0 && jet_time_read(jet_text(&message, "time")) < us;
            *low = is_older ? at + 1 : *low;
            high = is_older ? high : at;
        }
    }
    return result;
}

/* Append the offsets of the matching messages from `at` to before `end`. */
static int matches_list(struct reader *self, const struct key_filter *filter, uint64_t at,
                        uint64_t end, struct buf *offsets, struct buf *why)
{
    int result = 0;
    while (result == 0 && at < end) {
        LOCAL_PAGE(page, at);
        result = fetch_page(self, PAGE_BYTES, &page, why);
        struct span rest = buf_span(&page.batch);
        struct span key;
        for (uint32_t i = 0; batch_next_key(&rest, &key) == 1; i++) {
            uint64_t offset = page_offset(&page, i);
            if (offset < end && key_filter_matches(filter, key)) {
                buf_append(offsets, span_make(&offset, sizeof(offset)));
            }
        }
        at = page.is_at_end ? end : page.next;
    }
    return result;
}

/* Go back from `end` by one matching message for each delivery. Redeliveries and removed messages
 * only make the result earlier than the start. */
static int start_count(struct reader *self, const struct consumer_facts *facts, uint64_t end,
                       struct origin *origin, struct buf *why)
{
    struct key_filter *filter = key_filter_new(facts->filter);
    uint64_t left = api_number(facts->info, "delivered", "consumer_seq");
    int result = 0;
    origin->is_start_early = left > jet_number(facts->info, "num_ack_pending") ||
                             self->messages != self->end - self->first;
    for (uint64_t stride = STRIDE_MIN; result == 0 && left != 0 && end > self->first;) {
        LOCAL_BUF(offsets);
        uint64_t from = end - min_u64(stride, end - self->first);
        result = matches_list(self, filter, from, end, &offsets, why);
        uint64_t count = offsets.size / sizeof(end);
        end = from;
        if (count >= left) {
            memcpy(&end, offsets.data + (count - left) * sizeof(end), sizeof(end));
        }
        left -= min_u64(left, count);
        stride = min_u64(2 * stride, STRIDE_MAX);
    }
    key_filter_destroy(&filter);
    origin->start = result == 0 ? end : 0;
    return result;
}

/* Until its first message is acknowledged, NATS may not tell where a consumer has begun. The time
 * of its start does, if it can be trusted and fits the deliveries. */
static int start_search(struct reader *self, const struct consumer_facts *facts,
                        struct origin *origin, struct buf *why)
{
    const struct jet_object *info = facts->info;
    struct span policy = jet_text(facts->config, "deliver_policy");
    bool is_last = span_is(policy, "last");
    bool is_by_time = span_is(policy, "by_start_time");
    uint64_t wanted = jet_number(facts->config, "opt_start_seq");
    if (wanted == 0 && !is_last && !is_by_time && !span_is(policy, "new")) {
        origin->start = 1;
        return 0;
    }
    uint64_t end = min_u64(api_number(info, "delivered", "stream_seq") + 1, self->end);
    uint64_t latest = end - min_u64(end, jet_number(info, "num_ack_pending")) + is_last;
    bool has_time = is_by_time || (self->keeps_created && wanted == 0);
    uint64_t low = self->first;
    int result = has_time ? search_time(self, info, facts->config, &low, latest + 1, why) : 0;
    if (result == 0 && has_time && low <= latest) {
        origin->start = max_u64(low - is_last, 1);
        origin->is_start_early = jet_json(info, "cluster").size != 0 && !is_by_time;
        return 0;
    }
    result = result == 0 ? start_count(self, facts, end, origin, why) : result;
    if (wanted != 0 && origin->start >= wanted) {
        origin->start = wanted;
        origin->is_start_early = false;
    }
    return result;
}

/* With last_per_subject, tell the gateway where the list of last messages ends. A restart of
 * nats-server ends that list, and also the time of the last delivery. */
static int until_search(struct reader *self, const struct consumer_facts *facts,
                        struct origin *origin, struct position_found *found, struct buf *why)
{
    const struct jet_object *info = facts->info;
    LOCAL_OBJECT(delivered);
    if (!span_is(jet_text(facts->config, "deliver_policy"), "last_per_subject") ||
        self->subjects == self->messages ||
        api_number(info, "ack_floor", "consumer_seq") > self->subjects ||
        !jet_object_read(&delivered, jet_json(info, "delivered"))) {
        return 0;
    }
    uint64_t until = origin->until != 0 ? origin->until : self->first;
    int result =
        origin->until == 0 ? search_time(self, info, facts->config, &until, self->end, why) : 0;
    origin->until = result == 0 ? until : 0;
    bool is_trusted = self->keeps_created && (jet_number(&delivered, "consumer_seq") == 0 ||
                                              jet_text(&delivered, "last_active").size != 0);
    if (until > found->next) {
        found->until = is_trusted ? until : 0;
        found->may_get_replaced = !is_trusted;
    }
    return result;
}

/* A queue keeps a given-up message, but the floor passes it. NATS counts it as redelivered, unless
 * max_deliver is 1. An interest stream keeps other messages below the floor for other consumers.
 * In a work queue, whatever is stored is unfinished. */
static void unfinished_keep(const struct reader *self, const struct consumer_facts *facts,
                            struct position_found *found)
{
    uint64_t retention = stream_spec_view(buf_span(&self->spec)).retention;
    uint64_t redelivered = jet_number(facts->info, "num_redelivered");
    uint64_t first = max_u64(self->first, jet_number(facts->config, "opt_start_seq"));
    if (retention == 0 || first >= found->next) {
        return;
    }
    bool is_shared = retention == RAILGUN__STREAM_SPEC__RETENTION__INTEREST && !facts->is_alone;
    bool has_limit = jet_may_give_up(facts->config);
    bool has_sign = has_limit ? redelivered != 0 || jet_number(facts->config, "max_deliver") == 1
                              : redelivered > jet_number(facts->info, "num_ack_pending");
    if (has_sign || (has_limit && !is_shared) ||
        retention == RAILGUN__STREAM_SPEC__RETENTION__ACKED) {
        found->may_have_given_up = (has_sign || (has_limit && facts->filter.size == 0)) &&
                                   stream_kept(self, first, found->next) != 0;
        found->next = first;
    }
}

int position_find(struct reader *self, const struct consumer_facts *facts, struct origin *origin,
                  struct position_found *ret_found, struct buf *why)
{
    const struct jet_object *info = facts->info;
    uint64_t created_us = jet_time_read(jet_text(info, "created"));
    if (created_us != origin->created_us) {
        *origin = (struct origin){.created_us = created_us};
    }
    bool has_pending = jet_number(info, "num_ack_pending") != 0;
    uint64_t floor = api_number(info, has_pending ? "ack_floor" : "delivered", "stream_seq");
    /* Older servers move a start beyond the end back to the end. */
    uint64_t start = jet_number(facts->config, "opt_start_seq");
    bool is_obeyed =
        self->keeps_created && api_number(info, "delivered", "stream_seq") + 1 >= start;
    struct position_found found = {.next = max_u64(floor + 1, is_obeyed ? start : 0)};
    int result = 0;
    if (found.next == 1 && has_pending) {
        result = origin->start == 0 ? start_search(self, facts, origin, why) : 0;
        found.next = origin->start;
        found.may_start_early = origin->is_start_early;
    }
    found.resumes = found.next;
    unfinished_keep(self, facts, &found);
    result = result == 0 ? until_search(self, facts, origin, &found, why) : result;
    *ret_found = found;
    return result;
}

/* Of the stored messages in a range. If those are too many to read, neither counts them. */
struct tally {
    uint64_t matches, others;
};

static int tally_make(struct reader *self, struct span matchers, uint64_t at, uint64_t end,
                      struct tally *ret_tally, struct buf *why)
{
    uint64_t kept = stream_kept(self, at, end);
    if (matchers.size == 0 || kept == 0 || kept > COUNTED_MAX ||
        kept * (self->bytes / max_u64(self->messages, 1)) > COUNTED_BYTES_MAX) {
        *ret_tally = (struct tally){.matches = matchers.size == 0 ? kept : 0};
        return 0;
    }
    LOCAL_BUF(offsets);
    struct key_filter *filter = key_filter_new(matchers);
    int result = matches_list(self, filter, at, end, &offsets, why);
    key_filter_destroy(&filter);
    uint64_t matches = offsets.size / sizeof(at);
    *ret_tally = (struct tally){matches, max_u64(stream_kept(self, at, end), matches) - matches};
    return result;
}

int position_find_leftovers(struct reader *self, const struct consumer_facts *facts,
                            const struct position_found *found, struct leftovers *ret_left,
                            struct buf *why)
{
    const struct jet_object *info = facts->info;
    uint64_t pending = jet_number(info, "num_ack_pending");
    uint64_t at = found->resumes;
    uint64_t end = pending != 0 ? max_u64(api_number(info, "delivered", "stream_seq") + 1, at) : at;
    struct tally passed = {0};
    struct tally open = {0};
    int result = tally_make(self, facts->filter, found->next, at, &passed, why);
    result = result == 0 ? tally_make(self, facts->filter, at, end, &open, why) : result;
    uint64_t sent = api_number(info, "delivered", "consumer_seq");
    sent -= min_u64(sent, api_number(info, "ack_floor", "consumer_seq") +
                              jet_number(info, "num_redelivered"));
    *ret_left =
        (struct leftovers){.has_passed_jobs = passed.matches != 0,
                           .may_have_outside = open.matches < min_u64(max_u64(sent, pending),
                                                                      stream_kept(self, at, end)),
                           .has_outside = open.others != 0 && open.others + pending > end - at};
    return result;
}
