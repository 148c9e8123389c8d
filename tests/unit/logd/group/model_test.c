/* A group compared with a simple model that stores the state of each offset, after each of many
 * random events: members, deliveries, acknowledgements, entries, crashes. A failure prints the
 * seed. It runs each row of rules.c, but suspects have their model in crashes_test.c. */
#include "tests/unit/logd/group/model.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"

/* --- steps --- */

static uint64_t below(struct model *model, uint64_t bound)
{
    return prng_below(&model->prng, bound);
}

static uint64_t model_held(const struct model *model, unsigned member, bool of_all)
{
    uint64_t count = 0;
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        count += model->offsets[i].where == HELD && (of_all || model->offsets[i].member == member);
    }
    return count;
}

static uint64_t model_holes(const struct model *model)
{
    uint64_t holes = 0;
    bool above = false;
    for (uint64_t i = model->floor_first + 1; i <= OFFSETS; i++) {
        bool acked = model->offsets[i].where == ACKED;
        above = above || !acked;
        holes += above && acked && model->offsets[i - 1].where != ACKED;
    }
    return holes;
}

static void give_back(struct model *model, uint64_t i, bool failed, uint64_t avoid)
{
    struct offset *offset = &model->offsets[i];
    offset->where = READY;
    offset->avoid = avoid;
    offset->due = model->real_ms;
    if (failed) {
        offset->tries.failed++;
        model->tries_new[i] = true;
    }
}

/* For a push, such a delivery was no attempt. */
static void take_back(struct model *model, uint64_t i, uint64_t avoid)
{
    give_back(model, i, false, avoid);
    if (model->kinds.is_push) {
        model->offsets[i].tries.attempt--;
        model->tries_new[i] = true;
    }
}

/* Make due messages ready. */
static void ripen(struct model *model)
{
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        if (offset->where == DELAYED && offset->due <= model->real_ms) {
            offset->where = READY;
            offset->avoid = 0;
        }
    }
}

static void step_join(struct model *model, unsigned member)
{
    if (!model->here[member]) {
        if (model_count_here(model) == 0) {
            /* The group has released its memory and forgotten damaged messages: they are found
             * again. */
            for (uint64_t i = 1; i <= OFFSETS; i++) {
                AGREE_OP(!=, (int) model->offsets[i].where, HELD);
            }
        }
        group_join(model->group, &model->members[member], ++model->number_last);
        model->members[member].is_jetstream = member >= model->kinds.natives;
        model->here[member] = true;
        group_tick(model->group, model->real_ms, model->now_ms);
        ripen(model);
    }
}

static void step_leave(struct model *model, unsigned member)
{
    uint64_t wait = model->limits.ack_wait_ms;
    if (!model->here[member]) {
        return;
    }
    bool keeps_deadlines = wait != 0 && model->members[member].is_jetstream;
    bool is_lost = (keeps_deadlines || model->kinds.natives != 0) && below(model, 2) == 0;
    group_leave(model->group, &model->members[member], is_lost);
    model->here[member] = false;
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        if (offset->where != HELD || offset->member != member) {
            continue;
        }
        if (keeps_deadlines || (is_lost && model->kinds.is_share)) {
            give_back(model, i, true, 0);
        } else {
            take_back(model, i, 0);
        }
        if (keeps_deadlines) {
            offset->where = DELAYED;
            offset->due += offset->since + wait - model->now_ms;
            model->delayed_new[i] = true;
        }
    }
}

static uint64_t model_delayed(const struct model *model)
{
    uint64_t count = 0;
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        count += model->offsets[i].where == DELAYED;
    }
    return count;
}

static bool member_able(const struct model *model, unsigned i)
{
    const struct group_member *member = &model->members[i];
    uint64_t held = model_held(model, i, false);
    return model->here[i] && !member->is_blocked && member->credit_messages > 0 &&
           member->credit_bytes > 0 && held < model->limits.member_in_flight_max &&
           (held == 0 || member->need_bytes <= (uint64_t) member->credit_bytes);
}

static unsigned member_index(const struct model *model, const struct group_member *member)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        if (member == &model->members[i]) {
            return i;
        }
    }
    ck_abort_msg("a member that is none");
    return 0;
}

static void check_page(const struct model *model, const struct group_page *page)
{
    bool is_again = false;
    unsigned index = member_index(model, page->member);
    AGREE_EQ(page->first, model_next_expected(model, &is_again));
    AGREE_EQ(page->is_again, is_again);
    AGREE(member_able(model, index));
    AGREE(is_again || model_delayed(model) < model->limits.delayed_max);
    AGREE_OP(<=, page->records_max, page->member->credit_messages);
    AGREE_OP(<=, page->bytes_max, (uint64_t) page->member->credit_bytes);
    AGREE_OP(<=, model_held(model, 0, true) + page->records_max, model->limits.in_flight_max);
    AGREE_OP(<=, model_held(model, index, false) + page->records_max,
             model->limits.member_in_flight_max);
    for (uint64_t i = page->first; i < page->first + page->records_max; i++) {
        AGREE_EQ((int) model->offsets[i].where, is_again ? READY : NEW);
        AGREE_OP(<, i, model->end);
    }
    if (is_again && page->member->number == model->offsets[page->first].avoid) {
        /* the message may return only if no other member can take it */
        for (unsigned i = 0; i < MEMBERS; i++) {
            AGREE(i == index || !member_able(model, i));
        }
    }
}

static void check_tries(const struct model *model, uint64_t first, uint64_t last)
{
    struct group_again again[OFFSETS];
    uint64_t known;
    size_t count = group_tries_of(model->group, first, last, again, OFFSETS, &known);
    AGREE_EQ(known, last);
    size_t at = 0;
    for (uint64_t i = first; i <= last; i++) {
        while (at < count && again[at].last < i) {
            at++;
        }
        bool is_in = at < count && again[at].first <= i;
        AGREE_EQ(is_in, model->offsets[i].where != NEW);
        AGREE_EQ(is_in ? again[at].tries.attempt : 0, model->offsets[i].tries.attempt);
        AGREE_EQ(is_in ? again[at].tries.failed : 0, model->offsets[i].tries.failed);
    }
}

/* Read a page: whole records up to bytes_max, but at least one. */
static uint32_t read_page(const struct group_page *page, uint64_t *ret_bytes)
{
    uint32_t count = 0;
    uint64_t bytes = 0;
    while (count < page->records_max &&
           (count == 0 || bytes + model_record_bytes(page->first + count) <= page->bytes_max)) {
        bytes += model_record_bytes(page->first + count);
        count++;
    }
    *ret_bytes = bytes;
    return count;
}

static void step_deliver(struct model *model)
{
    struct group_page page;
    if (!group_next(model->group, model->end, &page)) {
        bool is_again = false;
        bool able = false;
        for (unsigned i = 0; i < MEMBERS; i++) {
            able = able || member_able(model, i);
        }
        if (able && model->paused == 0 &&
            model_held(model, 0, true) < model->limits.in_flight_max &&
            model_next_expected(model, &is_again) != 0) {
            /* The group delivers nothing, although a member could take a message. The only allowed
             * reasons are the limit on delays, and that on gaps: it was reached, and more than half
             * of the gaps are still there. */
            AGREE(!is_again);
            AGREE(model_holes(model) > model->limits.holes_max / 2 ||
                  model_delayed(model) >= model->limits.delayed_max);
        }
        return;
    }
    AGREE_EQ(model->paused, 0);
    check_page(model, &page);
    uint64_t bytes;
    uint32_t count = read_page(&page, &bytes);
    unsigned index = member_index(model, page.member);
    if (below(model, 30) == 0) {
        uint64_t last = group_skip_end(model->group, &page, page.first + below(model, count));
        group_skip(model->group, &page, last);
        for (uint64_t i = page.first; i <= last; i++) {
            model->offsets[i].tries.attempt += model->offsets[i].where == NEW;
            model->offsets[i].where = SKIPPED;
        }
        return;
    }
    uint64_t held = model_held(model, index, false);
    int64_t credit = page.member->credit_bytes;
    /* JetStream's gateway needs a record that is too large, to end the pull with a status. */
    bool takes_one = held == 0 || page.member->is_jetstream || model->kinds.is_share;
    bool fits = bytes <= (uint64_t) credit || (takes_one && count == 1);
    AGREE_EQ(group_page_fits(model->group, &page, count, bytes), fits);
    if (!fits) {
        return;
    }
    check_tries(model, page.first, page.first + count - 1);
    group_delivered(model->group, &page, count, bytes);
    AGREE_EQ(page.member->credit_bytes, credit - (int64_t) bytes);
    for (uint64_t i = page.first; i < page.first + count; i++) {
        model->tries_new[i] = model->tries_new[i] || model->offsets[i].where == READY;
        model->offsets[i].where = HELD;
        model->offsets[i].member = index;
        model->offsets[i].since = model->now_ms;
        model->offsets[i].tries.attempt++;
    }
}

static int expected_error(const struct model *model, unsigned member, uint64_t i)
{
    const struct offset *offset = &model->offsets[i <= OFFSETS ? i : 0];
    if (i == 0 || i > OFFSETS) {
        return ERR_NOT_DELIVERED;
    }
    if (i <= model->floor_first) {
        return ERR_ALREADY;
    }
    switch (offset->where) {
    case NEW:
    case SKIPPED:
        return ERR_NOT_DELIVERED;
    case READY:
    case DELAYED:
        return ERR_STALE_DELIVERY;
    case ACKED:
        return ERR_ALREADY;
    case HELD:
        break;
    }
    return offset->member == member ? 0 : ERR_STALE_DELIVERY;
}

static void do_offset(struct model *model, unsigned member, enum group_verb verb, uint64_t i)
{
    struct offset *offset = &model->offsets[i];
    if (verb == GROUP_ACK || (verb == GROUP_REJECT && model->kinds.is_share)) {
        offset->where = ACKED;
        offset->tries = (struct group_tries){0};
        model->acked_new[i] = true;
        model->tries_new[i] = false;
        model->delayed_new[i] = false;
    } else if (verb == GROUP_EXTEND) {
        offset->since = model->now_ms;
    } else if (verb == GROUP_NACK || verb == GROUP_RELEASE) {
        give_back(model, i, verb == GROUP_NACK, model->members[member].number);
    }
}

static void do_nack(struct model *model, unsigned member, const struct group_nack *nack, uint64_t i)
{
    struct offset *offset = &model->offsets[i];
    if (nack->has_delay ? nack->delay_ms == 0 : nack->no_count) {
        give_back(model, i, !nack->no_count, model->members[member].number);
        return;
    }
    uint32_t step = offset->tries.failed < BACKOFF_STEPS ? offset->tries.failed : BACKOFF_STEPS - 1;
    give_back(model, i, !nack->no_count, 0);
    offset->where = DELAYED;
    offset->due = model->real_ms + (nack->has_delay ? nack->delay_ms : model_backoff[step]);
    model->delayed_new[i] = true;
}

static void step_handle(struct model *model, unsigned member, enum group_verb verb)
{
    const struct group_nack nack = {.no_count = below(model, 3) == 0,
                                    .has_delay = below(model, 2) == 0,
                                    .delay_ms = below(model, 3) * below(model, 60)};
    struct ack_results results CLOSED_BY(ack_results_release) = {0};
    uint64_t first = 1 + below(model, OFFSETS);
    for (uint64_t i = first; i <= OFFSETS && below(model, 200) > 0; i++) {
        if (model->offsets[i].where == HELD && model->offsets[i].member == member) {
            first = i; /* usually choose a message that the member holds */
            break;
        }
    }
    uint64_t last = first + below(model, below(model, 4) == 0 ? OFFSETS : 12);
    int errors[OFFSETS * 2 + 1] = {0};
    if (!model->here[member]) {
        return;
    }
    for (uint64_t i = first; i <= last; i++) {
        int error = expected_error(model, member, i);
        bool is_refused = verb == GROUP_REJECT && !model->kinds.is_share;
        errors[i] = error == 0 && is_refused ? ERR_BAD_CONFIG : error;
        if (error == 0 && verb == GROUP_DELAY) {
            do_nack(model, member, &nack, i);
        } else if (error == 0) {
            do_offset(model, member, verb, i);
        }
    }
    if (verb == GROUP_DELAY) {
        group_handle_nack(model->group, &model->members[member], &nack, first, last, &results);
    } else {
        group_handle_range(model->group, &model->members[member], verb, first, last, &results);
    }
    uint64_t at = first;
    for (uint32_t n = 0; n < results.count; n++) {
        AGREE_OP(>=, results.items[n].first, at);
        AGREE_OP(<=, results.items[n].last, last);
        for (; at < results.items[n].first; at++) {
            AGREE_EQ(errors[at], 0);
        }
        for (; at <= results.items[n].last; at++) {
            AGREE_EQ(errors[at], results.items[n].error);
        }
    }
    for (; at <= last; at++) {
        AGREE_EQ(errors[at], 0);
    }
}

static void step_up_to(struct model *model, unsigned member)
{
    uint64_t up_to = below(model, OFFSETS);
    if (!model->here[member]) {
        return;
    }
    group_ack_up_to(model->group, &model->members[member], up_to);
    for (uint64_t i = 1; i <= up_to; i++) {
        if (model->offsets[i].where == HELD && model->offsets[i].member == member) {
            do_offset(model, member, GROUP_ACK, i);
        }
    }
}

/* --- time and operators --- */

static void step_tick(struct model *model)
{
    uint64_t wait = model->limits.ack_wait_ms;
    struct group_expired expired;
    uint64_t passed = below(model, 40);
    model->real_ms += passed;
    model->now_ms += passed;
    group_tick(model->group, model->real_ms, model->now_ms);
    ripen(model);
    while (group_expire(model->group, &expired)) {
        unsigned member = member_index(model, expired.member);
        for (uint64_t i = expired.first; i <= expired.last; i++) {
            AGREE(wait != 0 && model->offsets[i].where == HELD);
            AGREE(model->offsets[i].member == member);
            AGREE(model->offsets[i].since + wait <= model->now_ms);
            give_back(model, i, expired.member->is_jetstream || model->kinds.is_share,
                      expired.member->number);
        }
    }
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        AGREE(wait == 0 || offset->where != HELD || offset->since + wait > model->now_ms);
        AGREE(wait == 0 || offset->where != HELD ||
              group_next_ms(model->group) <= offset->since + wait);
    }
}

static void step_pause(struct model *model)
{
    uint32_t how = below(model, 3) == 0 ? 1 : 0;
    if (model_count_here(model) == 0) {
        return;
    }
    AGREE_EQ(group_pause(model->group, how), how != model->paused);
    model->paused_new = model->paused_new || how != model->paused;
    model->paused = how;
}

static void step_release(struct model *model, unsigned member)
{
    bool is_all = below(model, 2) == 0;
    uint64_t first = 1 + below(model, OFFSETS);
    uint64_t last = first + below(model, OFFSETS);
    uint64_t released = 0;
    if (!model->here[member]) {
        return;
    }
    for (uint64_t i = first; i <= last && i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        if (offset->where == HELD && (is_all || offset->member == member)) {
            take_back(model, i, model->members[offset->member].number);
            released++;
        } else if (offset->where == DELAYED && is_all) {
            give_back(model, i, false, 0);
            model->delayed_new[i] = true;
            released++;
        }
    }
    uint64_t number = is_all ? 0 : model->members[member].number;
    AGREE_EQ(group_release_range(model->group, number, first, last), released);
}

static void step_seek(struct model *model)
{
    uint64_t from = model->first - 1 > model->floor_first ? model->first - 1 : model->floor_first;
    if (model_count_here(model) == 0 || model->end <= from + 1) {
        return;
    }
    uint64_t floor = from + below(model, model->end - from);
    group_seek(model->group, floor);
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        offset->where = i <= floor ? ACKED : NEW;
        offset->tries = (struct group_tries){0};
        model->acked_new[i] = model->tries_new[i] = model->delayed_new[i] = false;
    }
    model->seek_new = floor + 1;
}

/* Remove the offsets below the first one from the model's replicated state. */
static void trim_durable(struct model *model)
{
    for (uint64_t i = 1; i < model->first; i++) {
        model->gaps += model->offsets[i].durable ? 0 : 1;
        model->offsets[i].durable = true;
    }
    if (model->durable_delivered < model->first - 1) {
        model->durable_delivered = model->first - 1;
    }
}

static void step_trim(struct model *model)
{
    if (below(model, 4) != 0 || model->end < 2) {
        return;
    }
    model->first += below(model, model->end - model->first + 1) / 2;
    (void) group_trim(model->group, model->first);
    for (uint64_t i = 1; i < model->first; i++) {
        model->offsets[i].where = ACKED;
        model->offsets[i].tries = (struct group_tries){0};
        model->acked_new[i] = model->tries_new[i] = model->delayed_new[i] = false;
    }
    trim_durable(model);
    model_compare_durable(model);
}

static void step_propose(struct model *model)
{
    if (!group_has_changes(model->group) || model->queued == QUEUE) {
        return;
    }
    struct proposed *entry = MEM_NEW(struct proposed);
    struct group_changes changes;
    group_changes_encode(model->group, &entry->bytes, 20 + below(model, 200), &changes);
    AGREE(!changes.is_empty);
    group_changes_proposed(model->group, &changes);
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        if (i <= changes.acked_last && model->acked_new[i]) {
            entry->acked[i] = true;
            model->acked_new[i] = false;
        }
        if (i <= changes.tries_last && model->tries_new[i]) {
            entry->tried[i] = true;
            entry->tries[i] = model->offsets[i].tries;
            model->tries_new[i] = false;
        }
        if (i <= changes.delayed_last && model->delayed_new[i]) {
            entry->delayed[i] = true;
            entry->due[i] = model->offsets[i].where == DELAYED ? model->offsets[i].due : 0;
            model->delayed_new[i] = false;
        }
        entry->delivered = model->offsets[i].where != NEW ? i : entry->delivered;
    }
    entry->seek = model->seek_new;
    entry->pauses = model->paused_new;
    entry->paused = model->paused;
    model->seek_new = 0;
    model->paused_new = false;
    model->queue[model->queued++] = entry;
}

static void step_apply(struct model *model)
{
    if (model->queued == 0) {
        return;
    }
    struct proposed *entry = model->queue[0];
    uint64_t id;
    AGREE_EQ(group_state_check_acks(buf_span(&entry->bytes), &id), 0);
    AGREE_EQ(id, GROUP_ID);
    group_state_apply_acks(group_replicated(model->group), buf_span(&entry->bytes));
    (void) group_trim(model->group, model->first); /* groups do this after an entry, too */
    group_changes_applied(model->group);
    if (entry->seek != 0) {
        model->durable_delivered = entry->seek - 1;
    }
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        if (entry->seek != 0) {
            offset->durable = i < entry->seek;
            offset->has_durable_tries = false;
            offset->durable_tries = (struct group_tries){0};
            offset->durable_due = 0;
        }
        offset->durable = offset->durable || entry->acked[i];
        if (entry->tried[i]) {
            offset->has_durable_tries = true;
            offset->durable_tries = entry->tries[i];
            offset->durable_due = 0;
        }
        offset->durable_due = entry->delayed[i] ? entry->due[i] : offset->durable_due;
    }
    model->durable_delivered =
        entry->delivered > model->durable_delivered ? entry->delivered : model->durable_delivered;
    model->durable_paused = entry->pauses ? entry->paused : model->durable_paused;
    trim_durable(model);
    buf_release(&entry->bytes);
    mem_free(entry);
    model->queued--;
    memmove(model->queue, model->queue + 1, model->queued * sizeof model->queue[0]);
    model_compare_durable(model);
}

/* The leader loses its memory: reset the model to the applied state. */
static void model_forget(struct model *model)
{
    for (uint64_t i = 1; i <= OFFSETS; i++) {
        struct offset *offset = &model->offsets[i];
        bool is_known = !offset->durable && i <= model->durable_delivered;
        offset->where = offset->durable ? ACKED : is_known ? READY : NEW;
        offset->tries = (struct group_tries){.attempt = is_known ? 1 : 0};
        if (is_known && offset->has_durable_tries) {
            offset->tries = offset->durable_tries;
        }
        if (is_known && offset->durable_due != 0) {
            offset->where = DELAYED;
        }
        offset->due = offset->where == DELAYED ? offset->durable_due : 0;
        offset->avoid = 0;
        model->acked_new[i] = model->tries_new[i] = model->delayed_new[i] = false;
    }
    model->seek_new = 0;
    model->paused_new = false;
    model->paused = model->durable_paused;
}

static void step_crash(struct model *model)
{
    for (uint64_t keep = below(model, model->queued + 1); keep > 0; keep--) {
        step_apply(model);
    }
    for (size_t i = 0; i < model->queued; i++) {
        buf_release(&model->queue[i]->bytes);
        mem_free(model->queue[i]);
    }
    model->queued = 0;
    struct buf bytes = {0};
    group_state_encode(group_replicated(model->group), &bytes);
    for (unsigned i = 0; i < MEMBERS; i++) {
        step_leave(model, i);
    }
    group_destroy(&model->group);
    struct group_state state;
    AGREE_EQ(group_state_decode(&state, buf_span(&bytes)), 0);
    buf_release(&bytes);
    model->group = group_new(&state);
    group_tick(model->group, model->real_ms, model->now_ms);
    model_forget(model);
    model_compare_durable(model);
}

/* Without members, the leader's memory is released if everything is applied. */
static void step_rest(struct model *model)
{
    group_rest(model->group);
    if (model_count_here(model) == 0 && model->queued == 0 && !group_has_changes(model->group)) {
        model_forget(model);
    }
}

static void step(struct model *model)
{
    unsigned member = (unsigned) below(model, MEMBERS);
    uint64_t choice = below(model, 1000);
    if (choice < 60) {
        model->end += model->end < OFFSETS ? 1 + below(model, OFFSETS + 1 - model->end) / 4 : 0;
    } else if (choice < 140) {
        step_join(model, member);
    } else if (choice < 165) {
        step_leave(model, member);
    } else if (choice < 300) {
        if (model->here[member]) {
            group_grant(model->group, &model->members[member], below(model, 20), below(model, 300));
        }
    } else if (choice < 320) {
        if (model->here[member]) {
            group_block(model->group, &model->members[member], below(model, 3) == 0);
        }
    } else if (choice < 600) {
        step_deliver(model);
    } else if (choice < 720) {
        step_handle(model, member, GROUP_ACK);
    } else if (choice < 750) {
        step_up_to(model, member);
    } else if (choice < 850) {
        static const enum group_verb verbs[] = {GROUP_NACK, GROUP_RELEASE, GROUP_DELAY,
                                                GROUP_EXTEND, GROUP_REJECT};
        step_handle(model, member, verbs[below(model, 5)]);
    } else if (choice < 880) {
        step_tick(model);
    } else if (choice < 886) {
        step_pause(model);
    } else if (choice < 890) {
        step_release(model, member);
    } else if (choice < 892) {
        step_seek(model);
    } else if (choice < 895) {
        step_trim(model);
    } else if (choice < 935) {
        step_propose(model);
    } else if (choice < 980) {
        step_apply(model);
    } else if (choice < 993) {
        step_rest(model);
    } else {
        step_crash(model);
    }
}

static void run(uint64_t seed, struct kinds kinds)
{
    struct model *model = MEM_NEW(struct model);
    prng_init(&model->prng, seed);
    model->kinds = kinds;
    model->end = 1;
    model->first = 1;
    model->real_ms = 1700000000000 + below(model, 1000);
    model->now_ms = below(model, 100000);
    model->floor_first = below(model, 3) == 0 ? below(model, 50) : 0;
    for (uint64_t i = 1; i <= model->floor_first; i++) {
        model->offsets[i].where = ACKED;
        model->offsets[i].durable = true;
    }
    model->limits = (struct group_limits){.in_flight_max = 1 + below(model, 60),
                                          .member_in_flight_max = 1 + below(model, 60),
                                          .holes_max = 1 + below(model, 12),
                                          .delayed_max = 1 + below(model, 30),
                                          .ack_wait_ms = kinds.is_push ? 0 : below(model, 2) * 50};
    model->durable_delivered = model->floor_first;
    struct group_state state = model_state(model);
    model->group = group_new(&state);
    group_tick(model->group, model->real_ms, model->now_ms);
    for (unsigned i = 0; i < STEPS; i++) {
        step(model);
        model_compare(model);
    }
    step_crash(model);
    group_destroy(&model->group);
    mem_free(model);
}

TEST_WITHIN(a_group_agrees_with_a_model_that_knows_each_offset, 60)
{
    uint64_t seed = test_seed();
    unsigned rounds = test_slowness() > 1 ? 60 : 300;
    for (unsigned i = 0; i < rounds; i++) {
        run(seed + i, (struct kinds){0});
    }
}

TEST_WITHIN(each_kind_of_group_agrees_with_the_model_with_each_kind_of_member, 60)
{
    uint64_t seed = test_seed();
    unsigned rounds = test_slowness() > 1 ? 12 : 60;
    for (unsigned i = 0; i < rounds; i++) {
        unsigned natives = 1 + i % MEMBERS;
        run(seed + i, (struct kinds){.natives = natives});
        run(seed + i, (struct kinds){.is_push = true, .natives = natives});
        run(seed + i, (struct kinds){.is_share = true, .natives = natives});
    }
}
