/* member: a consumer in its group, from attaching to leaving, and the daemon's table of all
 * members. A member owns its texts, and borrows the link, which outlives it: groups_link_down
 * removes the members of a lost link. */
#include "logd/consumers/member.h"

#include "logd/consumers/body.h"

static_assert(offsetof(struct member, share) == 0, "member_of needs it");

/* --- the table: owns only itself; groups own the members --- */

struct members {
    struct hash *by_key;
    struct groups_counters count;
};

static_assert(sizeof(struct member_key) == 16, "hashed as bytes");

static struct span key_span(const struct member_key *key)
{
    return span_make(key, sizeof *key);
}

struct members *members_new(void)
{
    struct members *self = MEM_NEW(struct members);
    self->by_key = hash_new();
    return self;
}

struct groups_counters *members_counters(struct members *self)
{
    return &self->count;
}

void members_destroy(struct members **self)
{
    if (*self == NULL) {
        return;
    }
    INVARIANT(hash_count((*self)->by_key) == 0); /* streams are destroyed first */
    hash_destroy(&(*self)->by_key);
    MEM_FREE(*self);
}

struct member *members_find(const struct members *self, const struct bus_link *link,
                            uint64_t consumer)
{
    struct member_key key = {bus_link_id(link), consumer};
    return hash_get(self->by_key, key_span(&key));
}

/* --- joining and leaving --- */

struct member *member_new(struct groups *groups, struct hosted *hosted, struct span name)
{
    struct member *self = MEM_NEW(struct member);
    self->groups = groups;
    self->hosted = hosted;
    self->name = mem_text(name.data, name.size);
    self->address = mem_strdup("");
    list_init(&self->away.node);
    list_init(&self->cancel_node);
    list_init(&self->drain_node);
    list_init(&self->lease_node);
    groups_tick(groups, hosted);
    group_join(hosted->group, &self->share, ++groups->member_last);
    memory_group_busy(groups, hosted);
    inactive_use(groups, group_replicated(hosted->group)->id);
    list_push_once(&groups->active, &hosted->active);
    return self;
}

void member_link(struct member *self, struct bus_link *link, uint64_t consumer, char **address)
{
    self->link = link;
    self->key = (struct member_key){bus_link_id(link), consumer};
    mem_free(self->address);
    self->address = *address;
    *address = NULL;
    self->groups->member_count++;
    struct members *all = logd_members(stream_logd(self->groups->stream));
    INVARIANT(hash_put(all->by_key, key_span(&self->key), self) == NULL);
}

bool member_has_rule(const struct member *self, enum group_rule rule)
{
    return group_has_rule(self->hosted->group, &self->share, rule);
}

static void member_leave(struct member *self, bool is_lost)
{
    struct hosted *hosted = self->hosted;
    groups_exclusive_leaves(self->groups, self);
    away_forget(self);
    queue_choose_again(self->groups);
    self->hosted = NULL;
    groups_tick(self->groups, hosted);
    if (group_has_rule(hosted->group, &self->share, RULE_KEEPS_DEADLINES) &&
        ranges_total(self->share.held) != 0) {
        hosted->freeze.kept_ms = groups_now_ms(self->groups);
    }
    group_leave(hosted->group, &self->share, is_lost);
    if (group_member_count(hosted->group) == 0) {
        list_remove(&hosted->active);
        agenda_remove(self->groups, hosted);
        hosted->item.unwanted_end = 0;
        inactive_use(self->groups, group_replicated(hosted->group)->id);
        if (hosted->is_in_memory) {
            memory_group_rests(self->groups, hosted);
        }
    }
    groups_touched(self->groups, hosted);
    group_rest(hosted->group);
}

/* The member leaves for any reason: answer the request that waits for its drain. */
static void groups_drain_end(struct groups *self, struct member *member)
{
    if (!list_is_linked(&member->drain_node)) {
        return;
    }
    list_remove(&member->drain_node);
    if (!self->is_closing && member->drain_ticket != 0) {
        groups_answer(self, member->drain_ticket, member->drain_type,
                      NULL); /* if this fails, the link is lost */
    }
}

void member_unlink(struct member *self)
{
    member_end_credit(self);
    groups_drain_end(self->groups, self);
    struct members *all = logd_members(stream_logd(self->groups->stream));
    INVARIANT(hash_remove(all->by_key, key_span(&self->key)) == self);
    self->groups->member_count--;
    self->link = NULL;
    self->owed_count = 0;
}

void member_destroy(struct member **self, bool is_lost)
{
    struct member *member = *self;
    groups_drain_end(member->groups, member);
    if (member->hosted != NULL) {
        member_leave(member, is_lost);
    }
    member_end_credit(member);
    list_remove(&member->cancel_node);
    if (member->link != NULL) {
        member_unlink(member);
    } else if (member->lease_ends != NULL) {
        lease_end(member);
    }
    MEM_FREE(member->owed);
    MEM_FREE(member->name);
    MEM_FREE(member->address);
    MEM_FREE(member->connection);
    MEM_FREE(*self);
}

void member_cancel(struct member *self, int error)
{
    self->cancel_last =
        self->hosted->is_in_memory ? group_state_floor(group_replicated(self->hosted->group)) : 0;
    member_leave(self, false);
    member_end_credit(self);
    self->cancel_error = error;
    list_push_back(&self->groups->cancels, &self->cancel_node);
}

bool members_tell_cancelled(struct groups *groups)
{
    bool all = true;
    LIST_EACH (struct member, member, &groups->cancels, cancel_node) {
        buf_reset(&groups->meta);
        VIEW_WRITE(&groups->meta, cancel, WITH(code, (uint32_t) -member->cancel_error),
                   WITH(detail, span_of(err_text(member->cancel_error))),
                   .last_offset = member->cancel_last);
        if (member_tell(member, RAILGUN__BUS_TYPE__BUS_LOG_CANCEL, buf_span(&groups->meta)) ==
            ERR_AGAIN) {
            all = false;
            continue;
        }
        member_destroy(&member, false);
    }
    return all;
}

/* --- draining: members that leave when they hold nothing, or when their time is over --- */

/* Drain the member; the request is answered when it has left. The member may be gone afterwards.
 * `drain_ms` 0: the group's setting. An event sets no limit, and is answered by a Cancel. */
static void groups_drain(struct groups *self, struct member *member,
                         const struct bus_message *message, uint64_t drain_ms)
{
    uint64_t limit_ms = group_replicated(member->hosted->group)->limits.drain_timeout_ms;
    groups_drain_end(self, member); /* answers an earlier request to drain */
    member->drain_ticket = message->is_request ? message->ticket : 0;
    member->drain_type = message->type;
    member->is_drained = false;
    member->drain_until_ms = !message->is_request
                                 ? UINT64_MAX
                                 : groups_now_ms(self) + (drain_ms != 0 ? drain_ms : limit_ms);
    list_push_back(&self->draining, &member->drain_node);
    bool was_consumer = queue_is_consumer(member);
    group_drain(member->hosted->group, &member->share);
    if (was_consumer && member->away.noted != 0) {
        away_note(member);
    }
    queue_choose_again(self);
    groups_touched(self, member->hosted);
}

/* Answer the drain when the member's acknowledgements are durable. So no crash brings back the
 * messages of a consumer that has left in order. */
static void groups_drain_confirm(struct groups *self, struct member *member)
{
    LOCAL_BUF(reply);
    if (member->hosted != NULL && !member->hosted->is_in_memory && member->share.acked != 0) {
        groups_sync_wait(self, member->drain_ticket, member->drain_type, &reply);
        member->drain_ticket = 0;
    }
}

/* The Cancel ends the consumer's channel, so it must wait until all acknowledgements are durable and
 * answered. Otherwise frontd could not repeat an acknowledgement that a fault has lost. */
static void cancel_drained(struct member *member)
{
    if (!member->is_drained && member->token != 0 &&
        (member->share.acked != 0 || member->groups->sync_count != 0)) {
        away_await_log(member);
    }
    member->is_drained = true;
    if (!member->share.awaits_log) {
        member_cancel(member, ERR_RS_CANCELLED);
    }
}

uint64_t groups_drain_turn(struct groups *self, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    LIST_EACH (struct member, member, &self->draining, drain_node) {
        if (member->drain_ticket == 0) {
            if (member->hosted != NULL && ranges_total(member->share.held) == 0) {
                cancel_drained(member);
            }
        } else if (member->away.follows_drain && now_ms >= member->drain_until_ms) {
            away_begin(member);
        } else if (member->hosted == NULL || ranges_total(member->share.held) == 0 ||
                   now_ms >= member->drain_until_ms) {
            groups_drain_confirm(self, member);
            member_destroy(&member, false);
        } else if (member->drain_until_ms < next_ms) {
            next_ms = member->drain_until_ms;
        }
    }
    (void) members_tell_cancelled(self); /* members whose link is full are told later */
    return next_ms;
}

/* --- requests --- */

void member_handle_detach(struct member *member, struct bus_message *message)
{
    struct log_detach_view detach = log_detach_view(message->meta);
    struct groups *self = member->groups;
    if (detach.return_ms != 0 && detach.return_ms != member->away.return_ms && member->token != 0) {
        member->away.return_ms = detach.return_ms;
        away_note(member); /* this logd may be the next to stop */
    }
    if (!message->is_request && member->hosted == NULL && detach.drain) {
        return; /* its Cancel follows */
    }
    if (member->hosted != NULL && detach.drain) {
        member->comes_back = detach.comes_back;
        member->away.follows_drain = detach.goes_away;
        groups_drain(self, member, message, detach.drain_ms);
        return;
    }
    if (message->is_request && detach.lease) {
        queue_choose_again(self);
        if (!lease_begin(member, message)) {
            member_destroy(&member, false);
        }
        return;
    }
    if (detach.goes_away) {
        away_begin(member);
    } else {
        member_destroy(&member, detach.count_failed);
    }
    if (message->is_request) {
        groups_answer(self, message->ticket, message->type, NULL);
    }
}

void member_handle_credit(struct member *member, struct bus_message *message)
{
    struct groups *self = member->groups;
    struct credit_view credit;
    if (member->hosted == NULL) {
        return; /* the member was cancelled: see members_tell_cancelled */
    }
    if (credit_view_check(message->meta, &credit) < 0) {
        (*self->count->bad_acks)++;
        return;
    }
    queue_note_offers(self);
    group_grant(member->hosted->group, &member->share, credit.messages, credit.bytes);
    groups_touched(self, member->hosted);
}
