/* consumers: makes groups of a stream's consumers, and says what will differ for each. Owns what
 * each one has last answered. One consumer must never stop the others. */
#include "copier/nats/private.h"

static const char SILENT[] = "it does not answer; start its server, or delete the consumer";

struct consumer {
    struct buf name;
    struct buf json; /* its last answer; empty: it is not copied */
    struct origin origin;
    uint64_t motion;
    struct leftovers left;
    uint64_t left_sum; /* of the facts for which they were found */
    bool is_durable;
};

/* One call of consumers_add. */
struct census {
    struct reader *reader;
    struct source_state *state;
    struct hash *before;
    bool is_alone;
    bool has_watchers;
    bool has_durable_down;
    bool has_worker_down; /* an ephemeral one that acknowledges */
    size_t ephemerals;    /* so many of the names in `missing` are known to be such */
};

void consumers_release(struct hash **all)
{
    HASH_EACH (struct consumer, one, *all) {
        buf_release(&one->name);
        buf_release(&one->json);
    }
    hash_destroy_all(all);
}

static struct consumer *consumer_keep(struct census *self, struct span name)
{
    struct consumer *one = hash_remove(self->before, name);
    if (one == NULL) {
        one = MEM_NEW(struct consumer);
        buf_append(&one->name, name);
        (void) buf_text(&one->name); /* so that the key does not move later */
    }
    (void) hash_put(self->reader->consumers, buf_span(&one->name), one); /* callers have looked */
    return one;
}

/* Ours, or an ordered consumer, whose client knows its position. */
static bool is_watcher(const struct jet_object *config)
{
    return jet_text(config, "durable_name").size == 0 &&
           span_is(jet_text(config, "ack_policy"), "none");
}

static bool has_client(const struct jet_object *info)
{
    return jet_number(info, "num_waiting") != 0 || jet_flag(info, "push_bound");
}

/* Can a program come back to it after a move? */
static bool is_durable(const struct jet_object *config)
{
    enum { BRIEF_MS = 300000 };
    uint64_t idle_ms = jet_number(config, "inactive_threshold") / JET_NS_PER_MS;
    return jet_text(config, "durable_name").size != 0 ||
           (!is_watcher(config) && jet_text(config, "name").size != 0 &&
            (idle_ms == 0 || idle_ms > BRIEF_MS));
}

/* For some minutes after a server has crashed, NATS tells only the names of its consumers. That of
 * an ordered consumer ends with 22 random letters and digits, '_' and a serial number. */
static bool is_ordered_name(struct span name)
{
    enum { RANDOM_SIZE = 22, CAPITALS_MIN = 6 };
    struct span word = {0};
    while (span_find(name, '_') < name.size) {
        word = str_take(&name, '_');
    }
    size_t capitals = 0;
    size_t digits = 0;
    for (size_t i = 0; i < word.size; i++) {
        capitals += word.data[i] >= 'A' && word.data[i] <= 'Z';
        digits += word.data[i] >= '0' && word.data[i] <= '9';
    }
    uint64_t serial;
    return word.size == RANDOM_SIZE && span_find(word, '-') == word.size &&
           capitals >= CAPITALS_MIN && digits != 0 && str_to_u64(name, &serial) == 0;
}

/* The position of a durable consumer must not be lost, so such a one stops a promotion. */
static void leave_behind(struct census *self, struct span name, bool must_wait, const char *reason)
{
    LOCAL_BUF(text);
    buf_printf(&text, "consumer '%.*s' is not copied: %s", (int) name.size, name.data, reason);
    remarks_add(&self->state->remarks, REMARK(LEFT_BEHIND), "%s", buf_text(&text));
    self->state->lacks_groups = true;
    if (must_wait && self->state->problem.size == 0) {
        buf_append(&self->state->problem, buf_span(&text));
    }
}

/* Messages that expire also move the floor. */
static uint64_t motion_of(const struct reader *reader, const struct jet_object *info)
{
    LOCAL_OBJECT(floor);
    (void) jet_object_read(&floor, jet_json(info, "ack_floor")); /* or it counts for nothing */
    bool is_trimmed =
        reader->traits.max_age_ms != 0 || reader->traits.allows_ttl || events_are_stored(reader);
    uint64_t motion = hash_bytes(jet_text(&floor, "last_active"),
                                 is_trimmed ? 0 : jet_number(info, "num_ack_pending"));
    return hash_bytes(jet_json(info, "config"),
                      motion + api_number(info, "delivered", "consumer_seq"));
}

/* At most so many messages above its floor are acknowledged. NATS does not tell which ones. */
static uint64_t acknowledged_max(const struct reader *reader, const struct consumer_facts *facts,
                                 uint64_t next)
{
    uint64_t retention = stream_spec_view(buf_span(&reader->spec)).retention;
    uint64_t pending = jet_number(facts->info, "num_ack_pending");
    if (pending == 0 || !span_is(jet_text(facts->config, "ack_policy"), "explicit") ||
        retention == RAILGUN__STREAM_SPEC__RETENTION__ACKED) {
        return 0;
    }
    uint64_t sent = api_number(facts->info, "delivered", "consumer_seq");
    sent -= min_u64(sent, api_number(facts->info, "ack_floor", "consumer_seq"));
    uint64_t end = api_number(facts->info, "delivered", "stream_seq") + 1;
    uint64_t most = min_u64(stream_kept(reader, next, end), sent);
    return most - min_u64(most, pending);
}

static void remarks_make(struct census *self, struct consumer *one,
                         const struct consumer_facts *facts, const struct position_found *found)
{
    LOCAL_BUF(count);
    uint64_t repeated = acknowledged_max(self->reader, facts, found->next);
    uint64_t motion = motion_of(self->reader, facts->info);
    if (one->motion == 0 || one->motion == motion) { /* else the number would keep changing */
        buf_printf(&count, "up to %" PRIu64 " ", repeated);
    }
    one->motion = motion;
    self->state->motion += motion;
    struct buf *remarks = &self->state->remarks;
    const char *name = buf_text(&one->name);
    if (repeated != 0) {
        remarks_add(remarks, REMARK(REPEATS),
                    "consumer '%s' will get %sacknowledged messages again, because it resumes at "
                    "its oldest unacknowledged one: let it finish that message first",
                    name, buf_text(&count));
    } else if (jet_number(facts->info, "num_ack_pending") != 0) {
        remarks_add(remarks, REMARK(REPEATS),
                    "consumer '%s' will get its unacknowledged messages again, without their "
                    "delays and delivery counts",
                    name);
    }
    if (found->may_have_given_up) {
        remarks_add(remarks, REMARK(REPEATS),
                    "consumer '%s' may have given up messages, so it will get again all of its "
                    "messages that the stream still has",
                    name);
    }
    if (found->may_start_early) {
        remarks_add(remarks, REMARK(REPEATS),
                    "consumer '%s' may get messages from before its start: let it acknowledge its "
                    "first message",
                    name);
    }
    if (found->may_get_replaced) {
        remarks_add(remarks, REMARK(REPEATS),
                    "consumer '%s' may also get older messages than the last of each subject: let "
                    "it finish its initial messages",
                    name);
    }
}

/* A busy consumer is not examined: a promotion waits for it anyway. */
static int leftovers_tell(struct census *self, struct consumer *one,
                          const struct consumer_facts *facts, const struct position_found *found,
                          struct buf *why)
{
    uint64_t motion = motion_of(self->reader, facts->info);
    uint64_t sum = hash_bytes(jet_json(facts->info, "num_ack_pending"), motion + found->resumes);
    if (one->motion != 0 && one->motion != motion) {
        return 0;
    }
    int result = sum != one->left_sum
                     ? position_find_leftovers(self->reader, facts, found, &one->left, why)
                     : 0;
    one->left_sum = result == 0 ? sum : 0;
    if (one->left.has_passed_jobs && found->next < found->resumes && !found->may_have_given_up) {
        remarks_add(&self->state->remarks, REMARK(REPEATS),
                    "consumer '%s' will also get the stored jobs that it has passed at the source",
                    buf_text(&one->name));
    }
    if (one->left.has_outside) {
        LOCAL_BUF(text);
        buf_printf(&text,
                   "consumer '%s' would miss unacknowledged messages that its filter no longer "
                   "matches: let it finish them, or widen the filter",
                   buf_text(&one->name));
        remarks_add(&self->state->remarks, REMARK(LEFT_BEHIND), "%s", buf_text(&text));
        buf_set(&self->state->problem, buf_span(&text));
    } else if (one->left.may_have_outside) {
        remarks_add(&self->state->remarks, REMARK(CHANGED),
                    "consumer '%s' will get only messages that match its current filter. If that "
                    "was changed, let it finish its unacknowledged messages first",
                    buf_text(&one->name));
    }
    return result;
}

/* Without a floor, a group begins where its settings say, even beyond the end. */
static void floor_set(struct census *self, struct consumer *one, const struct jet_object *config,
                      uint64_t next, struct source_group_view *group)
{
    uint64_t end = self->reader->end;
    group->has_floor = next <= end || next != jet_number(config, "opt_start_seq");
    group->floor = group->has_floor ? min_u64(next, end) - 1 : 0;
    if (group->has_floor && next > end) {
        remarks_add(&self->state->remarks, REMARK(CHANGED),
                    "consumer '%s' is beyond the end of the stream, but will get all new messages",
                    buf_text(&one->name));
    }
}

static int group_add(struct census *self, struct consumer *one, struct buf *why)
{
    struct reader *reader = self->reader;
    LOCAL_OBJECT(info);
    LOCAL_OBJECT(config);
    LOCAL_BUF(text);
    LOCAL_BUF(spec);
    LOCAL_BUF(name);
    LOCAL_BUF(problem);
    (void) jet_answer_read(&info, buf_span(&one->json)); /* it was read before */
    api_config(&info, "config", &text);
    (void) jet_object_read(&config, buf_span(&text)); /* the next call checks it */
    if (!jet_group_spec(&spec, buf_span(&one->name), buf_span(&text), span_of(""), &problem)) {
        buf_append_text(&problem, "; change or delete the consumer");
        leave_behind(self, buf_span(&one->name), true, buf_text(&problem));
        return 0;
    }
    struct consumer_facts facts = {&info, &config, group_spec_view(buf_span(&spec)).filter,
                                   self->is_alone};
    struct position_found found = {0};
    int result = position_find(reader, &facts, &one->origin, &found, why);
    result = result == 0 ? leftovers_tell(self, one, &facts, &found, why) : result;
    if (result != 0) {
        return result;
    }
    remarks_make(self, one, &facts, &found);
    if (found.until != 0) {
        LOCAL_BUF(changed);
        jet_group_until(&changed, buf_span(&spec), found.until);
        buf_set(&spec, buf_span(&changed));
    }
    if (stream_spec_view(buf_span(&reader->spec)).retention != 0 && jet_may_give_up(&config)) {
        LOCAL_BUF(queue);
        jet_stream_name(&queue, buf_span(&reader->name));
        jet_dead_append(&spec, buf_span(&queue));
    }
    jet_group_name(&name, buf_span(&one->name));
    struct source_group_view group = {.name = buf_span(&name), .spec = buf_span(&spec)};
    floor_set(self, one, &config, found.next, &group);
    VIEW_WRITE(&self->state->groups, source_state, .groups_view = &group);
    return 0;
}

/* If all servers of a consumer are down, its item has only the configuration. */
static int item_add(struct census *self, struct span json, struct buf *why)
{
    LOCAL_OBJECT(info);
    LOCAL_OBJECT(config);
    (void) jet_answer_read(&info, json); /* they are parts of an answer that was read */
    (void) jet_answer_read(&config, jet_json(&info, "config"));
    bool is_down = jet_text(&info, "name").size == 0;
    struct span name = jet_text(is_down ? &config : &info, "name");
    if (name.size == 0 || (is_down && !is_watcher(&config))) {
        self->has_durable_down |= is_durable(&config);
        self->has_worker_down |= !is_durable(&config) && !is_watcher(&config);
        self->ephemerals += !is_durable(&config);
        return 0;
    }
    if (hash_get(self->reader->consumers, name) != NULL) {
        return 0; /* it was on two pages */
    }
    struct consumer *one = consumer_keep(self, name);
    buf_reset(&one->json);
    one->is_durable = is_durable(&config);
    if (is_watcher(&config)) {
        self->has_watchers |= has_client(&info) && !span_begins_with(name, span_of(OWN_CONSUMER));
        return 0;
    }
    if (has_client(&info)) {
        remarks_add(&self->state->remarks, REMARK(IN_USE),
                    "consumer '%s' still has a client at the source", buf_text(&one->name));
    }
    buf_append(&one->json, json);
    return group_add(self, one, why);
}

/* An earlier position only repeats messages. Names that we know nothing of go to `unknown`. */
static int missing_add(struct census *self, struct span name, struct buf *unknown, struct buf *why)
{
    if (hash_get(self->reader->consumers, name) != NULL ||
        span_begins_with(name, span_of(OWN_CONSUMER))) {
        return 0;
    }
    if (hash_get(self->before, name) == NULL) {
        buf_append(unknown, name);
        buf_append_byte(unknown, '\0');
        return 0;
    }
    struct consumer *one = consumer_keep(self, name);
    self->ephemerals -= self->ephemerals != 0 && !one->is_durable;
    if (one->json.size == 0) {
        return 0;
    }
    self->state->motion++; /* so a promotion outwaits an election */
    remarks_add(&self->state->remarks, REMARK(REPEATS),
                "consumer '%s' does not answer, so it will resume where it was last seen, and may "
                "get messages again: start its server",
                buf_text(&one->name));
    return group_add(self, one, why);
}

static size_t count_of(struct span items)
{
    size_t count = 0;
    for (; items.size != 0; count++) {
        (void) str_take(&items, '\0');
    }
    return count;
}

int consumers_add(struct reader *self, struct span items, struct span missing,
                  struct source_state *state, struct buf *why)
{
    LOCAL_BUF(unknown);
    struct census census = {.reader = self,
                            .state = state,
                            .before = self->consumers,
                            .is_alone = count_of(items) + count_of(missing) == 1};
    int result = 0;
    self->consumers = hash_new();
    while (result == 0 && items.size != 0) {
        result = item_add(&census, str_take(&items, '\0'), why);
    }
    while (result == 0 && missing.size != 0) {
        result = missing_add(&census, str_take(&missing, '\0'), &unknown, why);
    }
    struct span rest = buf_span(&unknown);
    bool is_in_doubt = count_of(rest) > census.ephemerals;
    while ((is_in_doubt || census.has_worker_down) && rest.size != 0) {
        struct span name = str_take(&rest, '\0');
        state->motion++;
        leave_behind(&census, name,
                     is_in_doubt && (census.has_durable_down || !is_ordered_name(name)), SILENT);
    }
    if (census.has_watchers) {
        remarks_add(&state->remarks, REMARK(IN_USE),
                    "a watcher or an ordered consumer still reads at the source");
    }
    consumers_release(&census.before);
    return result;
}
