/* partitions: finds the partitions of a topic, and decides which of them the user means. Must never
 * widen a command that destroys, unless an option says so. */
#include "adminctl/base/partitions.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/kafka_partitioner.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/held_errors.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

#define NOT_GIVEN    UINT64_MAX
#define FIRST_SUFFIX "._p0"

static const char finding[] = "look for the partitions";

/* --- names --- */

const char *partitions_name(const char *topic, uint32_t partition, char room[NAME_SIZE_MAX + 1])
{
    char mapped[NAME_SIZE_MAX];
    struct span name = span_of(topic);
    if (partition != 0 || (name_check(name) != NULL && kafka_topic_problem(name) == NULL)) {
        name = kafka_partition_name(name, partition, mapped);
    }
    return str_format(room, NAME_SIZE_MAX + 1, "%.*s", (int) name.size, (const char *) name.data);
}

const char *partitions_address(const char *topic, uint32_t count, uint32_t partition,
                               char room[PARTITIONS_ADDRESS_SIZE])
{
    return str_format(room, PARTITIONS_ADDRESS_SIZE, "%s%s", PARTITION_NAME(topic, partition),
                      partition == 0 && count > 1 ? FIRST_SUFFIX : "");
}

uint32_t partition_of_key(struct rg_bytes key, uint32_t count)
{
    return key.data != NULL ? kafka_partition_of_key(span_make(key.data, key.size), count) : 0;
}

bool partitions_number(const char *topic, const char *stream, uint32_t *ret_partition)
{
    struct span first;
    *ret_partition =
        strcmp(topic, stream) != 0 ? (uint32_t) kafka_partition_of(span_of(stream), &first) : 0;
    return strcmp(PARTITION_NAME(topic, *ret_partition), stream) == 0;
}

/* --- the catalogue --- */

struct walking {
    const char *topic;
    bool wants_first; /* partition 0, or all others */
    partitions_visit_fn *visit;
    void *ud;
};

static int on_item(void *ud, const Railgun__ListItem *item)
{
    const struct walking *self = ud;
    uint32_t partition = 0;
    if (partitions_number(self->topic, or_empty(item->name), &partition) &&
        (partition == 0) == self->wants_first) {
        self->visit(self->ud, partition, item);
    }
    return 0;
}

static int walk_prefix(struct ctl *ctl, struct walking *self, enum partitions_list which,
                       const char *prefix)
{
    LOCAL_MESSAGE(Railgun__ListOk, answer);
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                             .prefix = borrowed(prefix), WITH(counts, which == PARTITIONS_COUNTED),
                             WITH(deleted, which == PARTITIONS_DELETED)};
    if (!request.deleted && !self->wants_first) {
        return namespaces_walk(ctl, &request, finding, on_item, self);
    }
    request.has_limit = true;
    request.limit = request.deleted ? UINT32_MAX : 1; /* deleted streams have one unsorted page */
    int result = ASK(ctl, &request, finding, &answer);
    if (result == 0 && request.deleted && answer->more) {
        return ctl_fail_with(ERR_TOO_LARGE, "too many deleted streams have similar names",
                             "name each partition with --partition N", "cannot %s", finding);
    }
    for (size_t i = 0; result == 0 && i < answer->n_items; i++) {
        result = on_item(self, answer->items[i]);
    }
    return result;
}

/* The name of a partition other than 0, without its number. */
static const char *stem_of(const char *topic, uint32_t partition, char room[NAME_SIZE_MAX + 1])
{
    size_t size = strlen(partitions_name(topic, partition, room));
    while (size > 0 && room[size - 1] != 'p') {
        room[--size] = '\0';
    }
    return room;
}

static int walk_others(struct ctl *ctl, struct walking *self, enum partitions_list which)
{
    char low[NAME_SIZE_MAX + 1];
    char high[NAME_SIZE_MAX + 1]; /* differs if a long name leaves no room for four digits */
    self->wants_first = false;
    int result = walk_prefix(ctl, self, which, stem_of(self->topic, 1, low));
    return result == 0 && strcmp(low, stem_of(self->topic, KAFKA_PARTITIONS_MAX - 1, high)) != 0
               ? walk_prefix(ctl, self, which, high)
               : result;
}

int partitions_walk(struct ctl *ctl, const char *topic, enum partitions_list which,
                    partitions_visit_fn *visit, void *ud)
{
    struct walking walking = {topic, true, visit, ud};
    if (kafka_topic_problem(span_of(topic)) != NULL) {
        return 0;
    }
    int result = walk_prefix(ctl, &walking, which, PARTITION_NAME(topic, 0));
    return result == 0 ? walk_others(ctl, &walking, which) : result;
}

static void on_counted(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    uint32_t *count = ud;
    *count = (uint32_t) min_u64(max_u64(partition + 1, item->partitions), KAFKA_PARTITIONS_MAX);
}

/* *ret_count is 0 if the user sees no such stream. A list needs no leader and no permission. */
static int look_up(struct ctl *ctl, const char *topic, uint32_t *ret_count)
{
    struct span other;
    struct walking walking = {topic, true, on_counted, ret_count};
    const char *first = PARTITION_NAME(topic, 0);
    *ret_count = kafka_partition_of(span_of(first), &other) != 0;
    if (*ret_count != 0 || kafka_topic_problem(span_of(topic)) != NULL) {
        return 0;
    }
    return walk_prefix(ctl, &walking, PARTITIONS_LIVING, first);
}

int partitions_count(struct ctl *ctl, const char *name, uint32_t *ret_count)
{
    int result = look_up(ctl, name, ret_count);
    *ret_count += *ret_count == 0;
    return result;
}

/* --- the choice --- */

static bool given_all;
static uint64_t given_partition = NOT_GIVEN;

size_t partitions_options(struct option_spec *specs)
{
    static const struct option_spec own[] = {
        {"all-partitions", 0, OPTION_FLAG, &given_all, NULL,
         "confirm that a command may destroy something in all partitions of a Kafka topic"},
        {"partition", 0, OPTION_NUMBER, &given_partition, "N",
         "only this partition of a Kafka topic; the first is 0"},
    };
    memcpy(specs, own, sizeof(own));
    return OPTIONS_COUNT(own);
}

/* Returns the option or argument that gives an offset; it is empty if there is none. */
static struct span find_offset(const struct partitions_rule *rule, const struct ctl *ctl)
{
    for (struct span rest = span_or_empty(rule->offsets); rest.size != 0;) {
        struct span word = str_take(&rest, ' ');
        if (word.data[0] == '$' ? ctl->arguments[word.data[1] - '1'] != NULL : options_has(word)) {
            return word;
        }
    }
    for (struct span rest = span_or_empty(rule->positions); rest.size != 0;) {
        struct span word = str_take(&rest, ' ');
        struct rg_start start;
        if (options_has(word) && ctl_start_parse(options_value(word), &start) == 0 &&
            start.at == RG_START_OFFSET) {
            return word;
        }
    }
    return span_of("");
}

static int refuse_offset(const struct partitions *self, struct span word)
{
    const char *option = STR_FORMAT(64, "this --%.*s", (int) word.size, (const char *) word.data);
    return ctl_usage("'%s' has %" PRIu32 " partitions, each with offsets of its own: %s needs "
                     "--partition N",
                     self->topic, self->count, word.data[0] == '$' ? "an offset" : option);
}

int partitions_refuse_loss(const struct partitions *self)
{
    return ctl_usage("this may remove data in all %" PRIu32
                     " partitions of '%s': add --all-partitions",
                     self->count, self->topic);
}

static int refuse_unconfirmed(const struct partitions *self, const struct ctl *ctl,
                              const char *question)
{
    LOCAL_BUF(text);
    partitions_expand(&text, question, ctl->arguments);
    return ctl_usage("%s all %" PRIu32 " partitions of '%s'? Then add --all-partitions, or choose "
                     "one with --partition N. Nothing was changed",
                     buf_text(&text), self->count, self->topic);
}

/* NAME._p0 is partition 0 of NAME, unless a stream has that name. */
static int choose_first(struct ctl *ctl, struct partitions *self)
{
    static char topic[NAME_SIZE_MAX + 1];
    struct span name = span_make(self->topic, strlen(self->topic) - strlen(FIRST_SUFFIX));
    bool fits = str_copy(topic, sizeof(topic), name) == 0;
    int result = fits && self->wants_whole ? look_up(ctl, topic, &self->count) : 0;
    if (self->count != 0) {
        self->topic = topic;
        self->wants_whole = false;
    }
    return result;
}

static int count_partitions(struct ctl *ctl, struct partitions *self)
{
    const struct partitions_rule *rule = self->row->partitions;
    LOCAL_BUF(ignored); /* for one stream, the command does not depend on the count */
    ctl_hold_errors(self->wants_whole ? NULL : &ignored);
    int result = look_up(ctl, self->topic, &self->count);
    if (result == 0 && self->count == 0 && str_ends_with(self->topic, FIRST_SUFFIX)) {
        result = choose_first(ctl, self);
    }
    if (result == 0 && rule->recount != NULL && self->wants_whole) {
        result = rule->recount(ctl, self);
    }
    ctl_hold_errors(NULL);
    self->count = result == 0 ? self->count : 0;
    return self->wants_whole ? result : 0;
}

int partitions_choose(const struct command *row, struct ctl *ctl, const char *name,
                      struct partitions *ret_chosen)
{
    struct partitions *self = ret_chosen;
    const struct partitions_rule *rule = row->partitions;
    const char *question = rule->question_of != NULL ? rule->question_of(ctl) : rule->question;
    struct span offset = find_offset(rule, ctl);
    bool is_one = given_partition != NOT_GIVEN;
    *self = (struct partitions){.row = row,
                                .topic = name,
                                .current = is_one ? (uint32_t) given_partition : 0,
                                .wants_whole = !is_one};
    int result = name != NULL && ctl_try_connect(ctl) ? count_partitions(ctl, self) : 0;
    if (result != 0) {
        return result;
    }
    self->exists = self->count != 0;
    self->count += !self->exists;
    self->is_whole = self->wants_whole && self->count > 1;
    if (self->exists && self->current >= self->count) {
        return ctl_refuse(ERR_NOT_FOUND, "'%s' has no partition %" PRIu32 ": its last is %" PRIu32,
                          name, self->current, self->count - 1);
    }
    if (self->is_whole && offset.size != 0) {
        return refuse_offset(self, offset);
    }
    return self->is_whole && question != NULL && !given_all
               ? refuse_unconfirmed(self, ctl, question)
               : 0;
}

static int check_options(const struct command *row, struct ctl *ctl)
{
    if (given_partition != NOT_GIVEN && (given_all || options_has(span_of("partitions")))) {
        return ctl_usage("use --%spartitions or --partition, not both", given_all ? "all-" : "");
    }
    if (given_partition != NOT_GIVEN && given_partition >= KAFKA_PARTITIONS_MAX) {
        return ctl_usage("--partition is a number from 0 to %d", KAFKA_PARTITIONS_MAX - 1);
    }
    if (given_partition != NOT_GIVEN && ctl->argument_count == 0) {
        return ctl_usage("--partition needs the name of a topic");
    }
    return row->partitions->check != NULL ? row->partitions->check(ctl) : 0;
}

int partitions_run(const struct command *row, struct ctl *ctl, int (*run)(struct ctl *ctl))
{
    struct partitions chosen = {0};
    int result = check_options(row, ctl);
    result = result == 0 ? partitions_choose(row, ctl, ctl->arguments[0], &chosen) : result;
    if (result != 0) {
        return result;
    }
    ctl->partitions = &chosen;
    if (chosen.is_whole && !row->partitions->runs_once) {
        result = partitions_each(ctl, run);
    } else if (chosen.exists || chosen.current != 0) {
        result = partitions_call(ctl, chosen.current, run);
    } else {
        result = run(ctl); /* its errors have the name as it was given */
    }
    ctl->partitions = NULL;
    return result;
}
