/* partitions: lets a command treat a Kafka topic as one thing, although each partition is a stream.
 * A row whose first argument names a stream says how:
 *
 *     PARTITIONS(.sums = "purged", .offsets = "before", .question = "Purge"),
 *
 * It then has --all-partitions and --partition N. A topic's name means all of its partitions, and
 * --partition N names one. A plain stream is like a topic with one partition, and so is a partition
 * that is called by its own name: "a._p3", or "a._p0". */
#ifndef ADMINCTL_BASE_PARTITIONS_H
#define ADMINCTL_BASE_PARTITIONS_H

#include "common/base/name.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"

/* What the user has chosen. It is in ctl->partitions while a row with PARTITIONS runs. Unless
 * `is_whole`, ctl->arguments[0] is the one chosen stream, and the command need not know more. */
struct partitions {
    const struct command *row;
    const char *topic;    /* as it was given */
    const char *new_name; /* for the result, if the command renames the topic */
    uint32_t count;       /* of the topic; 1 for a plain stream, and if there is no such stream */
    uint32_t current;     /* the partition that ctl->arguments[0] names */
    bool exists;          /* as far as the user can see */
    bool is_whole;        /* all partitions are chosen, and there are several */
    bool wants_whole;     /* no --partition is given; whatever `count` is */
};

struct partitions_rule {
    /* false: the command runs once for each partition (partitions_each). true: it runs once. */
    bool runs_once;
    /* These members of the results are added up: "records bytes". */
    const char *sums;
    /* With one of these options, the whole topic is refused: "before after". "$3" is the third
     * argument. An offset means nothing in another partition. */
    const char *offsets;
    /* The same for options with a position, if that is an offset: "from to". */
    const char *positions;
    /* The command destroys something, so several partitions need --all-partitions. With "Purge",
     * the refusal begins "Purge all 12 partitions of 'a'?". $2 is the second argument. */
    const char *question;
    /* Instead of `question`, if the options decide about it. Returns the question, or NULL. */
    const char *(*question_of)(const struct ctl *ctl);
    /* Some partitions may lack the thing, such as a group. It is "not found" only if all do. */
    bool may_lack;
    /* Partition 0 comes last, and only if all others have succeeded. */
    bool ends_with_first;
    /* If partition 0 fails, no other is tried: only it checks the whole request. */
    bool first_decides;
    /* A table has no row for each partition. */
    bool is_brief;
    /* Check the options, before anything is asked. Returns 0 or an exit code. May be NULL. */
    int (*check)(struct ctl *ctl);
    /* Correct the count, for a topic that is deleted or half deleted. May be NULL. */
    int (*recount)(struct ctl *ctl, struct partitions *self);
};
#define PARTITIONS(...) .partitions = (&(const struct partitions_rule){__VA_ARGS__})

/* For an error about a partition whose topic has no partition 0. */
#define PARTITIONS_LEFT_OVER                                                                       \
    "To delete all that is left of a topic, use `adminctl stream delete` with the topic's name "   \
    "and --all-partitions"

/* Write the name of a partition's stream into `room`, and return `room`. */
const char *partitions_name(const char *topic, uint32_t partition, char room[NAME_SIZE_MAX + 1]);
/* The same, in memory that lives until the block ends. */
#define PARTITION_NAME(topic, partition)                                                           \
    partitions_name((topic), (partition), (char[NAME_SIZE_MAX + 1]){0})

/* To the library, a topic's name means all partitions. So call it with the address of a partition:
 * the name of its stream, or NAME._p0 for the first of several. Returns `room`. */
enum { PARTITIONS_ADDRESS_SIZE = NAME_SIZE_MAX + sizeof("._p0") };
const char *partitions_address(const char *topic, uint32_t count, uint32_t partition,
                               char room[PARTITIONS_ADDRESS_SIZE]);
#define PARTITION_ADDRESS(topic, count, partition)                                                 \
    partitions_address((topic), (count), (partition), (char[PARTITIONS_ADDRESS_SIZE]){0})
/* The address of the partition whose stream is in ctl->arguments[0]. */
#define CURRENT_ADDRESS(ctl)                                                                       \
    ((ctl)->partitions->count > 1 && (ctl)->partitions->current == 0                               \
         ? PARTITION_ADDRESS((ctl)->partitions->topic, (ctl)->partitions->count, 0)                \
         : (ctl)->arguments[0])

/* The partition of a key. Records without a key stay in partition 0, so they keep their order. */
uint32_t partition_of_key(struct rg_bytes key, uint32_t count);

/* Is the stream named like a partition of the topic? */
bool partitions_number(const char *topic, const char *stream, uint32_t *ret_partition);

/* Visit all streams with such names, partition 0 first. Returns errors like partitions_count. */
enum partitions_list { PARTITIONS_LIVING, PARTITIONS_COUNTED, PARTITIONS_DELETED };
typedef void partitions_visit_fn(void *ud, uint32_t partition, const Railgun__ListItem *item);
int partitions_walk(struct ctl *ctl, const char *topic, enum partitions_list which,
                    partitions_visit_fn *visit, void *ud);

/* Find the number of partitions of any name; 1 if it is no topic, or does not exist. Connects.
 * Returns 0, or an exit code after printing the error. */
int partitions_count(struct ctl *ctl, const char *name, uint32_t *ret_count);

/* Call `run` for each chosen partition, with its stream in ctl->arguments[0] and ctl->what. For a
 * whole topic, what the calls give to report_end becomes one result (common/show/output_merge.h).
 * Partitions without a leader come last. After a failure the others are still tried, unless the
 * cluster is unavailable; those that are left are named. Returns the first failure's exit code. */
int partitions_each(struct ctl *ctl, int (*run)(struct ctl *ctl));
/* The same, but it ends early once `has_enough` returns true. */
int partitions_read_each(struct ctl *ctl, int (*run)(struct ctl *ctl), bool (*has_enough)(void));
/* Call `run` in the same way for one partition. */
int partitions_call(struct ctl *ctl, uint32_t partition, int (*run)(struct ctl *ctl));

/* Decide about a name. A command needs this only for further names. Returns 0, or
 * an exit code after printing the error. */
int partitions_choose(const struct command *row, struct ctl *ctl, const char *name,
                      struct partitions *ret_chosen);
/* Print that the change needs --all-partitions, as it may remove data. Returns CTL_USAGE. */
int partitions_refuse_loss(const struct partitions *self);

/* --- for command.c --- */

/* Append the text, with the arguments in place of $1 and $2. */
void partitions_expand(struct buf *out, const char *text, const char *const *arguments);
size_t partitions_options(struct option_spec *specs);
/* Choose the partitions, and call `run` as the row says. */
int partitions_run(const struct command *row, struct ctl *ctl, int (*run)(struct ctl *ctl));

#endif
