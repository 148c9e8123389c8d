/* switch: see the header. For a run that only goes to plain subscriptions, the work must not depend
 * on the number of messages. */
#include "frontd/topics/switch/switch.h"

#include "common/base/search.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/es.h"
#include "common/wire/router.view.h"

#include "common/base/foreign_name.h"
#include "frontd/topics/routes/tags.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/private.h"

bool switch_has_room(struct frontd *frontd, const struct route *route)
{
    for (uint32_t i = 0; i < route->plain_count; i++) {
        const struct route_members *members = &route->plain[i];
        if (!members->is_local && !neighbours_has_room(frontd->neighbours, members->frontd)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < route->group_count; i++) {
        if (!switch_group_has_room(frontd, &route->groups[i])) {
            return false;
        }
    }
    return true;
}

static void switch_local(struct frontd *frontd, const struct route_members *members,
                         struct run *run, struct switch_result *result)
{
    for (uint32_t i = 0; i < members->count; i++) {
        struct subscription *to = subscriptions_find(frontd->subscriptions, members->ids[i]);
        if (to == NULL) {
            continue; /* the subscription was removed, but is still in the route */
        }
        result->outputs++;
        if (subscription_offer(to, run) != 0) {
            result->receivers++;
        }
    }
}

static void switch_remote(struct frontd *frontd, struct exchange *exchange,
                          const struct route_members *members, const struct run *run,
                          struct switch_result *result)
{
    struct es_block_view block = run_as_block(run, false);
    if (neighbours_forward(frontd->neighbours, members->frontd, members->ids, members->count,
                           &block)) {
        result->receivers += members->count;
        result->outputs++;
        result->is_forwarded = true;
        slow_subscriber_forwarded(run, members->ids, members->count);
        if (run->request != 0) {
            frontd->request_events->on_forwarded(frontd->responses, run->request, members->frontd,
                                                 members->count);
        }
    } else {
        uint64_t lost = (uint64_t) run->count * members->count;
        exchange->counts.matched += lost;
        exchange->counts.dropped += lost;
    }
}

/* Send the run to the members from place `from` up to place `end`. */
static void switch_plain(struct frontd *frontd, struct exchange *exchange,
                         struct route_members some, size_t from, size_t end, struct run *run,
                         struct switch_result *result)
{
    some.ids += from;
    some.count = (uint32_t) (end - from);
    if (some.is_local) {
        run->is_shared = some.count > 1;
        switch_local(frontd, &some, run, result);
    } else if (some.count != 0) {
        switch_remote(frontd, exchange, &some, run, result);
    }
}

/* The tags of the key's first word, of its first two words, and so on; each only once. */
static size_t tags_of(struct span key, uint16_t tags[TOPIC_WORDS_MAX])
{
    size_t count = 0;
    for (struct span rest = key; rest.size != 0 && count < TOPIC_WORDS_MAX;) {
        struct span word = str_take(&rest, '.');
        size_t same = 0;
        tags[count] = tag_of(span_make(key.data, (size_t) (word.data - key.data) + word.size));
        while (tags[same] != tags[count]) {
            same++;
        }
        count += same == count;
    }
    return count;
}

/* Send each message to the members that have one of its tags. */
static void switch_tagged(struct frontd *frontd, struct exchange *exchange,
                          const struct route_members *members, const struct run *run,
                          struct switch_result *result)
{
    uint32_t earlier = result->outputs;
    for (struct span rest = run->messages; rest.size != 0;) {
        struct run one = run_take_one(run, &rest);
        uint16_t tags[TOPIC_WORDS_MAX];
        for (size_t i = tags_of(messages_key(one.messages), tags); i-- > 0;) {
            size_t from = 0;
            size_t end = 0;
            SEARCH_SORTED(from, members->count, members->ids[from] >> TAG_SHIFT < tags[i]);
            SEARCH_SORTED(end, members->count, members->ids[end] >> TAG_SHIFT <= tags[i]);
            switch_plain(frontd, exchange, *members, from, end, &one, result);
        }
        run_release(&one);
    }
    /* it counts copies of the whole run */
    result->outputs = earlier + (result->outputs - earlier + run->count - 1) / run->count;
}

/* NATS's queue groups in an inbox are named "QUEUE MATCHER", with a matcher for keys. Those with the
 * same QUEUE are one group for their members. `served` has those that have the message already. */
static bool is_repeat(const struct route_group *group, struct span key, struct buf *served)
{
    LOCAL_BUF(name);
    bool is_found = false;
    foreign_name_decode(&name, group->name);
    struct span matcher = buf_span(&name);
    struct span queue = str_take(&matcher, ' ');
    if (topic_check_matcher(matcher) == NULL && topic_check(key) == NULL &&
        topic_matches(matcher, key)) {
        for (struct span rest = buf_span(served); !is_found && rest.size != 0;) {
            is_found = span_equal(str_take(&rest, ' '), queue);
        }
        if (!is_found) {
            buf_append(served, queue);
            buf_append_byte(served, ' ');
        }
    }
    return is_found;
}

static void switch_inbox_groups(struct frontd *frontd, struct exchange *exchange,
                                const struct route *route, const struct run *run,
                                struct switch_result *result)
{
    LOCAL_BUF(served);
    for (struct span rest = run->messages; rest.size != 0;) {
        struct run one = run_take_one(run, &rest);
        uint64_t first = prng_below(&frontd->switching->prng, route->group_count);
        buf_reset(&served);
        for (uint32_t i = 0; i < route->group_count; i++) {
            const struct route_group *group = &route->groups[(first + i) % route->group_count];
            uint32_t receivers = result->receivers;
            size_t size = served.size;
            if (!is_repeat(group, messages_key(one.messages), &served)) {
                switch_group(frontd, exchange, group, &one, result);
            }
            served.size = result->receivers != receivers ? served.size : size;
        }
        run_release(&one);
    }
}

void switch_run(struct frontd *frontd, struct exchange *exchange, const struct route *route,
                struct run *run, struct switch_result *ret_result)
{
    *ret_result = (struct switch_result){0};
    if (route->error != 0) {
        return;
    }
    for (uint32_t i = 0; i < route->plain_count; i++) {
        const struct route_members *members = &route->plain[i];
        /* a native request waits for all receivers in its route */
        uint32_t tagged = run->request == 0 ? members->tagged : 0;
        switch_plain(frontd, exchange, *members, 0, members->count - tagged, run, ret_result);
        if (tagged != 0) {
            switch_tagged(frontd, exchange, members, run, ret_result);
        }
    }
    if (route->group_count > 1 && topic_is_inbox(messages_topic(run->messages))) {
        switch_inbox_groups(frontd, exchange, route, run, ret_result);
        return;
    }
    for (uint32_t i = 0; i < route->group_count; i++) {
        switch_group(frontd, exchange, &route->groups[i], run, ret_result);
    }
}

const struct route_group *switch_find_group(const struct route *route, struct span name)
{
    for (uint32_t i = 0; i < route->group_count; i++) {
        if (span_equal(route->groups[i].name, name)) {
            return &route->groups[i];
        }
    }
    return NULL;
}

void switch_to_group(struct frontd *frontd, struct exchange *exchange, const struct route *route,
                     struct span name, struct run *run, struct switch_result *ret_result)
{
    const struct route_group *group = switch_find_group(route, name);
    *ret_result = (struct switch_result){0};
    if (group != NULL) {
        switch_group(frontd, exchange, group, run, ret_result);
    }
}

/* --- from other frontds --- */

/* Give the run to the member it was sent to, or else to others of its group. Returns how many
 * messages were taken. */
static uint32_t forward_to_member(struct frontd *frontd, uint64_t id, const struct run *run)
{
    struct exchange *exchange = subscriptions_exchange_of(frontd->subscriptions, id);
    struct subscription *meant = subscriptions_find(frontd->subscriptions, id);
    struct subscription *to = meant;
    struct run rest = *run;
    uint32_t taken = 0;
    if (to == NULL || !subscription_has_credit(to)) {
        struct subscription *other = subscriptions_other_member(frontd->subscriptions, id);
        /* prefer a member with credit; if there is none, try `to`, which may queue messages until
         * it is confirmed */
        to = other != NULL ? other : to;
    }
    while (to != NULL && rest.count != 0) {
        uint32_t now = subscription_take(to, &rest);
        uint32_t count = 0;
        size_t size = messages_prefix(rest.messages, now, UINT64_MAX, &count);
        run_release(&rest);
        /* the run still ends at the same place, so `last` remains valid */
        rest.messages = span_after(rest.messages, size);
        rest.count -= count;
        taken += count;
        to = now != 0 ? subscriptions_other_member(frontd->subscriptions, id) : NULL;
    }
    if (rest.count != 0 && meant != NULL) {
        subscription_allow_reroute(meant);
        switch_tell_soon(frontd);
    }
    if (rest.count != 0 && reroute_take(frontd, id, &rest, false)) {
        return run->count;
    }
    if (exchange != NULL) {
        exchange->counts.matched += rest.count;
        exchange->counts.dropped += rest.count;
    }
    return taken;
}

/* What the member may not get must not take the other messages with it on its detour. */
static uint32_t forward_group(struct frontd *frontd, uint64_t id, const struct run *run)
{
    const struct subscription *meant = subscriptions_find(frontd->subscriptions, id);
    if (meant == NULL) {
        return forward_to_member(frontd, id, run);
    }
    uint32_t taken = 0;
    for (struct span rest = run->messages; rest.size != 0;) {
        struct run part = subscription_sort_out(meant, run, &rest);
        taken += forward_to_member(frontd, id, &part);
    }
    return taken;
}

static uint32_t forward_plain(struct frontd *frontd, const struct es_block_view *block,
                              struct run *run)
{
    uint32_t receivers = 0;
    run->is_shared = block->ids.count > 1;
    for (uint32_t i = 0; i < block->ids.count; i++) {
        struct subscription *to = subscriptions_find(frontd->subscriptions, es_block_id(block, i));
        if (to != NULL && subscription_offer(to, run) != 0) {
            receivers++;
        }
    }
    return receivers;
}

static uint32_t forward_run(struct frontd *frontd, const struct es_block_view *block,
                            struct run *run)
{
    uint32_t receivers = block->is_group ? forward_group(frontd, es_block_id(block, 0), run)
                                         : forward_plain(frontd, block, run);
    run_release(run);
    return receivers;
}

/* Pass on a request from another frontd, with its deadline converted to this frontd's clock.
 * Clients know only the clock of their own frontd. */
static uint32_t forward_request(struct frontd *frontd, const struct es_block_view *block,
                                struct run *run)
{
    struct payload *own =
        messages_with_deadline(messages_raw(run->messages), (struct span){0}, block->timeout_ms);
    if (own == NULL) {
        return 0;
    }
    run->owner = own;
    run->messages = payload_span(own);
    uint32_t receivers = forward_run(frontd, block, run);
    payload_unref(&own);
    return receivers;
}

void switch_on_forward(struct frontd *frontd, unsigned from, const struct bus_message *message)
{
    struct span rest = message->body.bytes;
    struct es_block_view block;
    while (es_block_next(&rest, &block) == 1) {
        bool is_request = block.request != 0;
        uint32_t receivers = 0;
        if (block.ids.count != 0 && (!is_request || block.count == 1) &&
            messages_are_sound(block.messages, block.count)) {
            struct run run = {
                .messages = block.messages,
                .count = block.count,
                .owner = message->body.owner,
                .request = block.request,
                .origin = from,
                .timeout_ms = block.timeout_ms,
                .detours = block.detours,
            };
            receivers = is_request ? forward_request(frontd, &block, &run)
                                   : forward_run(frontd, &block, &run);
        }
        /* Report every expected receiver that did not get the request. */
        uint32_t expected = block.is_group ? 1 : block.ids.count;
        for (; is_request && receivers < expected; receivers++) {
            frontd->request_events->on_undelivered(frontd->responses, from, block.request);
        }
    }
}

struct buf *switch_scratch(struct frontd *frontd)
{
    return &frontd->switching->scratch;
}
