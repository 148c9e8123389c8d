/* Each rule of the old levels, as the catalogue applies it. A probe applies commands, and returns
 * whether they were decided in the old way. */
/* @rooms common/wire common/access */
#include "common/wire/old_levels.h"

#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "raftd/base/raftd.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

static const uint8_t ONES[SCRAM_VERIFIERS_SIZE] = {1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1};
#define ID binary_of(ONES, sizeof(struct uuid))

static int run(struct catalog *catalog, Railgun__CatalogCommand *command)
{
    LOCAL_BUF(packed);
    command->has_now_us = true;
    command->now_us = 1000;
    scan_pack(&packed, &command->base);
    return apply(catalog, &packed);
}

/* Is this the refusal of the old levels? No other error may come. */
static bool is_refused(int error, int refusal)
{
    ck_assert_msg(error == 0 || error == refusal, "error %s", err_name(error));
    return error != 0;
}

/* --- streams and groups --- */

static int ensure(struct catalog *catalog, Railgun__Ensure *what)
{
    uint8_t id[sizeof(struct uuid)] = {(uint8_t) catalog_revision(catalog)};
    Railgun__CatalogEnsure request = {MESSAGE(catalog_ensure), .ensure = what};
    return run(catalog, RAFTD_COMMAND(.ensure = &request, WITH(fresh_id, binary_of(id, sizeof(id))),
                                      WITH(fresh_dlq_id, binary_of(id, sizeof(id)))));
}
#define ENSURE_STREAM(catalog, stream_name, number, ...)                                           \
    ensure(catalog, &(Railgun__Ensure){                                                            \
                        MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),                   \
                        .name = borrowed(stream_name), WITH(version, number),                      \
                        .stream = &(Railgun__StreamSpec){MESSAGE(stream_spec), __VA_ARGS__}})

static const struct catalog_stream *create(struct catalog *catalog, const char *name)
{
    ck_assert_int_eq(ENSURE_STREAM(catalog, name, 1, .description = borrowed("")), 0);
    return find_stream(catalog, name);
}

/* Make a Kafka share group, and give it a dead-letter stream. An amendment sets the field
 * `gateway`, because an Ensure cannot do that at every level. */
static int ensure_dead_letters(struct catalog *catalog, const char *stream, const char *dead,
                               const char *topic)
{
    LOCAL_BUF(command);
    command_ensure_group(&command, stream, "g", 1, 10);
    ck_assert_int_eq(apply(catalog, &command), 0);
    const struct catalog_group *group = find_group(catalog, stream, "g");
    Railgun__GroupSpec spec = {
        MESSAGE(group_spec),
        .gateway = borrowed(STR_FORMAT(200, "%s=share\n%serrors.deadletterqueue.topic.name=%s",
                                       KAFKA_GROUP_TYPE, KAFKA_GROUP_PREFIX, topic))};
    Railgun__CatalogGroup amended = {MESSAGE(catalog_group), WITH(group_id, group->id),
                                     WITH(log_group, group->stream->log_group), WITH(version, 1),
                                     .spec = &spec};
    Railgun__CatalogAmendment amendment = {MESSAGE(catalog_amendment), .group = &amended};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.amendment = &amendment)), 0);
    Railgun__DlqSpec dlq = {MESSAGE(dlq_spec), .stream = borrowed(dead)};
    return ensure(
        catalog,
        &(Railgun__Ensure){MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                           .name = borrowed(stream), .group = borrowed("g"), WITH(version, 2),
                           .group_spec = &(Railgun__GroupSpec){MESSAGE(group_spec), .dlq = &dlq}});
}

static bool restores_need_quota(struct catalog *catalog)
{
    Railgun__Quota quota = {MESSAGE(quota), .namespace_ = borrowed("default"), WITH(streams, 1)};
    Railgun__Access access = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__SET_QUOTA),
                              .quota = &quota};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.access = &access)), 0);
    (void) create(catalog, "a");
    Railgun__Ensure restore = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = borrowed("b"), WITH(version, 1), WITH(origin, ID)};
    return is_refused(ensure(catalog, &restore), ERR_QUOTA);
}

static bool replicas_are_fixed(struct catalog *catalog)
{
    const struct catalog_stream *stream = create(catalog, "a");
    (void) ENSURE_STREAM(catalog, "a", 2, WITH(replicas, 3));
    return stream->spec.numbers[SPEC_STREAM_REPLICAS] != 3;
}

static bool subjects_always_checked(struct catalog *catalog)
{
    ck_assert_int_eq(ENSURE_STREAM(catalog, "a", 1, .subjects = borrowed("x")), 0);
    const struct catalog_stream *stream = create(catalog, "b");
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .subjects = borrowed("x")};
    Railgun__CatalogStream overlapping = {
        MESSAGE(catalog_stream), WITH(log_group, stream->log_group), WITH(version, 2),
        WITH(stream_id, binary_of(&stream->id, sizeof(stream->id))), .spec = &spec};
    Railgun__CatalogAmendment amendment = {MESSAGE(catalog_amendment), .stream = &overlapping};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.amendment = &amendment)), 0);
    return is_refused(ENSURE_STREAM(catalog, "b", 3, .description = borrowed("new")),
                      ERR_BAD_CONFIG);
}

static bool gateway_state_in_labels(struct catalog *catalog)
{
    ck_assert_int_eq(ENSURE_STREAM(catalog, "a", 1, .labels = borrowed("kafka.partitions=3")), 0);
    return find_stream(catalog, "a")->spec.numbers[SPEC_STREAM_PARTITIONS] != 3;
}

static bool dead_letters_never_chain(struct catalog *catalog)
{
    (void) create(catalog, "a");
    ck_assert_int_eq(ensure_dead_letters(catalog, "a", "b", "b"), 0);
    return is_refused(ensure_dead_letters(catalog, "b", "c", "c"), ERR_BAD_CONFIG);
}

static bool dead_streams_lack_topic(struct catalog *catalog)
{
    char room[NAME_SIZE_MAX];
    struct span mapped = kafka_partition_name(span_of("dead._p1"), 0, room);
    const char *name = STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) mapped.size, mapped.data);
    (void) create(catalog, "a");
    ck_assert_int_eq(ensure_dead_letters(catalog, "a", name, "dead._p1"), 0);
    return spec_text(&find_stream(catalog, name)->spec, SPEC_STREAM_GATEWAY)[0] == '\0';
}

static bool undelete_keeps_name(struct catalog *catalog)
{
    LOCAL_BUF(command);
    (void) create(catalog, "a");
    command_delete_stream_at(&command, "a", 1000);
    ck_assert_int_eq(apply(catalog, &command), 0);
    Railgun__Undelete what = {MESSAGE(undelete), .name = borrowed("a"), .new_name = borrowed("b")};
    Railgun__CatalogUndelete request = {MESSAGE(catalog_undelete),
                                        .namespace_ = borrowed("default"), .undelete = &what};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.undelete = &request)), 0);
    return find_stream(catalog, "a") != NULL;
}

static bool no_change_stamps(struct catalog *catalog)
{
    return create(catalog, "a")->changed_at == 0;
}

/* --- nodes and replicas --- */

static bool mesh_numbers_move(struct catalog *catalog)
{
    for (uint32_t node = 1; node <= 3; node++) {
        put_disk(catalog, node, (uint8_t) node);
    }
    ck_assert_int_eq(run(catalog, RAFTD_CLUSTER_COMMAND(WITH(remove_node, 2))), 0);
    return cluster_table_find(catalog_nodes(catalog), 3)->mesh != 2;
}

static bool no_copy_rate(struct catalog *catalog)
{
    Railgun__ClusterSettings settings = {MESSAGE(cluster_settings),
                                         WITH(copy_rate, CLUSTER_COPY_RATE_MIN)};
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change), .settings = &settings};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.mode = &change)), 0);
    return catalog_mode(catalog)->settings.copy_rate == 0;
}

static bool moved_singles_stay_single(struct catalog *catalog)
{
    const struct catalog_stream *stream = create(catalog, "a");
    put_disk(catalog, 1, 1);
    put_disk(catalog, 2, 2);
    Railgun__CatalogReplicas move = {MESSAGE(catalog_replicas), WITH(log_group, stream->log_group),
                                     .n_nodes = 1, .nodes = (uint32_t[]){2}};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.replicas = &move)), 0);
    return catalog_stream_replicas_due(stream) == 1;
}

static bool repairs_lack_lost_from(struct catalog *catalog)
{
    const struct catalog_stream *stream = create(catalog, "a");
    Railgun__CatalogReplica survivor = {MESSAGE(catalog_replica), WITH(node, 1),
                                        WITH(incarnation, 2), WITH(disk, ID)};
    Railgun__CatalogRepair repair = {MESSAGE(catalog_repair), WITH(sender_id, ID), WITH(term, 5),
                                     WITH(count, 1), WITH(lost_from, 9)};
    Railgun__CatalogReplicas choice = {MESSAGE(catalog_replicas), .repair = &repair,
                                       WITH(log_group, stream->log_group), .survivor = &survivor};
    ck_assert_int_eq(run(catalog, RAFTD_COMMAND(.replicas = &choice)), 0);
    return stream->placement->repair.lost_from == 0;
}

/* --- users --- */

#define ADD_USER(catalog, user_name, ...)                                                          \
    run(catalog,                                                                                   \
        RAFTD_COMMAND(.access = &(Railgun__Access){                                                \
                          MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__ADD_USER),                \
                          .user = borrowed(user_name), .namespace_ = borrowed("default"),          \
                          .n_roles = 1, .roles = (char *[]){borrowed("read")}, __VA_ARGS__}))
#define RULE(text)                                                                                 \
    .n_rules = 1, .rules = (char *[])                                                              \
    {                                                                                              \
        borrowed(text)                                                                             \
    }

static const Railgun__User *first_user(const struct catalog *catalog)
{
    return users_at(catalog_users(catalog), 0);
}

static bool few_users(struct catalog *catalog)
{
    for (unsigned i = 0; i < 1000; i++) {
        ck_assert_int_eq(ADD_USER(catalog, STR_FORMAT(16, "u%u", i), .n_rules = 0), 0);
    }
    return is_refused(ADD_USER(catalog, "ann", .n_rules = 0), ERR_QUOTA);
}

static bool tokens_lack_scram(struct catalog *catalog)
{
    Railgun__UserToken token = {MESSAGE(user_token), .token_id = borrowed("abcdefgh"),
                                WITH(hash, binary_of(ONES, TOKEN_HASH_SIZE)),
                                WITH(scram, binary_of(ONES, SCRAM_VERIFIERS_SIZE))};
    ck_assert_int_eq(ADD_USER(catalog, "ann", .token = &token), 0);
    return !first_user(catalog)->tokens[0]->has_scram;
}

static bool narrow_access_rules(struct catalog *catalog)
{
    ck_assert_int_eq(ADD_USER(catalog, "ann", RULE("allow pub stream:a")), 0);
    return !first_user(catalog)->current_rules;
}

static bool no_exchange_rules(struct catalog *catalog)
{
    return is_refused(ADD_USER(catalog, "ann", RULE("allow pub exchange:a")), ERR_UNSUPPORTED);
}

static int bind_to_ann(struct catalog *catalog, Railgun__UserBinding *binding)
{
    Railgun__Access bind = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__BIND),
                            .user = borrowed("ann"), .binding = binding};
    return run(catalog, RAFTD_COMMAND(.access = &bind));
}

static bool no_identities(struct catalog *catalog)
{
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed("oidc:ann"),
                                    .issuer = borrowed("https://issuer.example")};
    Railgun__UserBinding *bindings[] = {&binding};
    ck_assert_int_eq(ADD_USER(catalog, "ann", .n_bindings = 1, .bindings = bindings), 0);
    bool is_dropped = first_user(catalog)->n_bindings == 0;
    ck_assert(is_refused(bind_to_ann(catalog, &binding), ERR_UNSUPPORTED) == is_dropped);
    return is_dropped;
}

static bool no_salted_passwords(struct catalog *catalog)
{
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed("password:ann"),
                                    WITH(salted, binary_of(ONES, 4 + 32))};
    ck_assert_int_eq(ADD_USER(catalog, "ann", .n_rules = 0), 0);
    return is_refused(bind_to_ann(catalog, &binding), ERR_UNSUPPORTED);
}

static const struct {
    bool (*probe)(struct catalog *catalog);
    uint32_t ended_at; /* the first level without the rule */
} RULES[OLD_RULES] = {
    [OLD_RESTORES_NEED_QUOTA] = {restores_need_quota, 3},
    [OLD_REPLICAS_ARE_FIXED] = {replicas_are_fixed, 3},
    [OLD_MESH_NUMBERS_MOVE] = {mesh_numbers_move, 3},
    [OLD_FEW_USERS] = {few_users, 3},
    [OLD_REPAIRS_LACK_LOST_FROM] = {repairs_lack_lost_from, 4},
    [OLD_TOKENS_LACK_SCRAM] = {tokens_lack_scram, 4},
    [OLD_SUBJECTS_ALWAYS_CHECKED] = {subjects_always_checked, 5},
    [OLD_GATEWAY_STATE_IN_LABELS] = {gateway_state_in_labels, 5},
    [OLD_DEAD_LETTERS_NEVER_CHAIN] = {dead_letters_never_chain, 5},
    [OLD_DEAD_STREAMS_LACK_TOPIC] = {dead_streams_lack_topic, 5},
    [OLD_UNDELETE_KEEPS_NAME] = {undelete_keeps_name, 5},
    [OLD_NO_COPY_RATE] = {no_copy_rate, 5},
    [OLD_MOVED_SINGLES_STAY_SINGLE] = {moved_singles_stay_single, 5},
    [OLD_NARROW_ACCESS_RULES] = {narrow_access_rules, 5},
    [OLD_NO_IDENTITIES] = {no_identities, 5},
    [OLD_NO_CHANGE_STAMPS] = {no_change_stamps, 6},
    [OLD_NO_EXCHANGE_RULES] = {no_exchange_rules, 6},
    [OLD_NO_SALTED_PASSWORDS] = {no_salted_passwords, 6},
};

TEST_WITHIN(each_old_rule_decides_exactly_the_entries_of_its_levels, 60)
{
    for (unsigned rule = 0; rule < OLD_RULES; rule++) {
        for (uint32_t level = OLD_LEVEL_FIRST; level <= CLUSTER_LEVEL_NEWEST; level++) {
            LOCAL_BUF(command);
            struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
            command_level(&command, level);
            ck_assert_int_eq(apply(catalog, &command), 0);
            bool is_old = level < RULES[rule].ended_at;
            ck_assert_msg(RULES[rule].probe(catalog) == is_old, "rule %u, level %u", rule, level);
            /* at some levels, another rule hides the effect of this one */
            ck_assert(old_rule_holds(rule, level) == is_old);
        }
    }
}
