/* changes: the requests that create, change and delete topics. A topic is several streams, so the
 * first one, which says how many there are, is always changed last: a request that was cut short
 * can be repeated. Must not give the records of an earlier topic to a new one. */
#include "frontd/kafka/admin/private.h"

#include "common/access/users.h"
#include "common/wire/fields.h"

#include "frontd/kafka/groups/group_settings.h"
#include "frontd/session/audit.h"

enum { SETTINGS_MAX = 100, ROUNDS_MAX = 20 };

/* What a request does to one topic, or to the settings of a broker. */
struct change {
    struct span name;
    struct span id;
    int64_t resource;  /* its type, in requests about settings */
    uint64_t version;  /* of the first stream, when the request came; 0: the topic is new */
    int64_t old_count; /* of partitions */
    int64_t count;
    int64_t factor;       /* of new partitions; 0: none was given */
    struct span *brokers; /* of each partition; NULL: none were assigned */
    struct span settings;
    bool refuses_loss; /* the user may change settings, but not remove records */
    bool is_overtaken; /* by another change of one of its streams */
    int error;
    struct span message;
};

typedef void change_read_fn(struct kafka_call *call, struct change *change);
typedef void change_write_fn(struct kafka_call *call, const struct change *change);
typedef void partition_step_fn(struct kafka_call *call, struct change *change, int64_t index,
                               struct span stream);

struct changes {
    struct change *items;
    int64_t count;
    enum kafka_need need;
    change_write_fn *write;
    kafka_step_fn *end;
    /* for changes of settings, which begin again if they are overtaken */
    struct kafka_in request;
    change_read_fn *read;
    int rounds;
    /* for Metadata: its topics, its state, and its next step */
    struct kafka_wanted *wanted;
    void *state;
    kafka_step_fn *next;
};

/* The first error counts. `message` is a constant, or NULL. */
static void change_fail(struct change *change, int error, const char *message)
{
    if (change->error == 0 && error != 0) {
        change->error = error;
        change->message = span_make(message, message != NULL ? strlen(message) : 0);
    }
}

static void change_refuse(struct kafka_call *call, struct change *change, int error,
                          struct span about, struct span problem)
{
    if (change->error == 0) {
        LOCAL_BUF(text);
        buf_append(&text, about);
        buf_append_text(&text, ": ");
        buf_append(&text, problem);
        change->error = error;
        change->message = kafka_keep(call, buf_span(&text));
    }
}

static void change_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct change *change = ud;
    int error = kafka_error_of(answer->error);
    if (error != 0 && change->error == 0) {
        LOCAL_BUF(text);
        gateway_error_text(&text, answer->error, answer->detail);
        change->error = error == KAFKA_NOT_LEADER_OR_FOLLOWER ? KAFKA_REQUEST_TIMED_OUT : error;
        change->message = kafka_keep(call, buf_span(&text));
    }
}

static const struct catalog_stream *stream_named(const struct kafka_call *call, struct span name)
{
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_, name);
}

static bool is_read_only(const struct catalog_stream *stream)
{
    struct stream_spec_view spec = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    return spec.copy_of.size != 0 || spec.frozen != 0;
}

/* The change must be allowed for all streams of the topic. Otherwise only a part would be done. */
static void change_check(struct kafka_call *call, struct change *change, enum kafka_need need)
{
    for (int64_t i = 0; i < change->count && change->error == 0; i++) {
        char room[NAME_SIZE_MAX];
        struct span stream = kafka_partition_name(change->name, i, room);
        if (!kafka_allows_topic(call, need, change->name, i)) {
            change_refuse(call, change, KAFKA_TOPIC_AUTHORIZATION_FAILED, stream,
                          span_of("no role or rule allows this change"));
        } else if (need != NEED_DELETE && is_read_only(stream_named(call, stream))) {
            change_refuse(call, change, KAFKA_POLICY_VIOLATION, stream,
                          span_of("this stream is frozen, or a mirror's copy"));
        }
        change->refuses_loss |=
            kafka_may(call, NEED_CONFIGURE, stream) && !kafka_may(call, NEED_SHORTEN, stream);
    }
}

/* Find the topic, and begin with what it has. */
static void change_find(struct kafka_call *call, struct change *change)
{
    const struct catalog_stream *first = NULL;
    const struct changes *all = call->state;
    int error = kafka_find_topic_for(call, all->need, change->name, &first);
    bool is_unknown = error == KAFKA_INVALID_TOPIC && change->resource == 0; /* as in Kafka */
    change_fail(change, is_unknown ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION : error, NULL);
    if (change->error == 0) {
        LOCAL_BUF(settings);
        kafka_settings_of(first->spec, &settings);
        change->settings = kafka_keep(call, buf_span(&settings));
        change->id = kafka_keep(call, uuid_span(&first->id));
        change->version = first->version;
        change->factor = kafka_factor(first);
        change->count = change->old_count = kafka_partition_count(first);
    }
}

/* --- the steps --- */

static void changes_reply(struct kafka_call *call)
{
    const struct changes *all = call->state;
    KAFKA_WRITE(&call->out, PUT(ARRAY, all->count));
    for (int64_t i = 0; i < all->count; i++) {
        all->write(call, &all->items[i]);
    }
    kafka_reply(call);
}

/* Do a step for the first stream of each topic that has no error so far, or for all its others. */
static void changes_step(struct kafka_call *call, bool is_for_first, partition_step_fn *step,
                         kafka_step_fn *next)
{
    const struct changes *all = call->state;
    for (int64_t i = 0; i < all->count; i++) {
        struct change *change = &all->items[i];
        int64_t end = is_for_first ? 1 : change->count;
        /* new partitions leave the others as they are */
        int64_t from = change->old_count < change->count ? change->old_count : 1;
        for (int64_t j = is_for_first ? 0 : from; j < end && change->error == 0; j++) {
            char room[NAME_SIZE_MAX];
            step(call, change, j, kafka_partition_name(change->name, j, room));
        }
    }
    kafka_then(call, next);
}

static void ensure_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct ensure_ok_view ok = ensure_ok_view(answer->body);
    struct change *change = ud;
    if (answer->error == ERR_VERSION_CONFLICT ||
        (answer->error == 0 && ok.result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION)) {
        change->is_overtaken = true;
        change_fail(change, KAFKA_REQUEST_TIMED_OUT, "it was changed meanwhile: try again");
    }
    change_answer(call, ud, answer);
    VIEW_EACH (diff, diff, ok.diff) {
        if (answer->error == 0 && span_is(diff.effect, "locked")) {
            change_refuse(call, change, KAFKA_POLICY_VIOLATION, diff.path,
                          span_of("an operator has locked this field"));
        }
    }
}

int changes_outcome(struct kafka_call *call, const struct gateway_answer *answer,
                    struct span *ret_message)
{
    struct change change = {0};
    ensure_answer(call, &change, answer);
    *ret_message = change.message;
    return change.error;
}

static void created_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct change *change = ud;
    change_answer(call, ud, answer);
    if (ensure_ok_view(answer->body).result != RAILGUN__ENSURE_OK__RESULT__CREATED) {
        change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "this topic already exists");
    } else if (change->error == 0) {
        change->id = kafka_keep(call, ensure_ok_view(answer->body).stream_id);
    }
}

static void ensure_broker(struct kafka_call *call, struct change *change)
{
    LOCAL_BUF(old);
    LOCAL_BUF(body);
    settings_of_broker(call, change->name, &old);
    if (span_equal(buf_span(&old), change->settings)) {
        return;
    }
    VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, span_of(KAFKA_BROKER_STREAM)), WITH(version, change->version + 1));
    size_t spec = pb_begin(&body, ENSURE__STREAM);
    settings_to_broker(call, change->name, change->settings, &body);
    pb_end(&body, spec);
    kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), ensure_answer, change);
}

/* Append the fields of a partition's StreamSpec. `stream` may be NULL. */
static void spec_write(const struct kafka_call *call, const struct change *change, int64_t index,
                       const struct catalog_stream *stream, struct buf *spec)
{
    bool is_new = stream == NULL || index >= change->old_count;
    struct span old_spec = stream != NULL ? stream->spec : span_of("");
    LOCAL_BUF(lines);
    buf_append(&lines, index == 0 ? change->settings : span_of(""));
    if (is_new || change->count == change->old_count) {
        kafka_settings_to_limits(change->settings, spec);
        settings_to_compaction(change->settings, kafka_first_stream(call, change->name), stream,
                               spec);
    }
    if (is_new) {
        factor_to_spec(call->frontd, stream, change->factor, spec);
        kafka_notes_add(&lines, change->name, index, change->factor,
                        change->brokers != NULL ? change->brokers[index] : span_of(""));
    }
    if (index == 0) {
        kafka_settings_to_first(buf_span(&lines), old_spec, change->count, spec);
    } else if (is_new) {
        kafka_lines_to_spec(buf_span(&lines), old_spec, spec);
    }
}

static void ensure_stream(struct kafka_call *call, struct change *change, int64_t index,
                          struct span name)
{
    if (change->resource == RESOURCE_GROUP) {
        group_settings_store(call, change->name, change->settings, change->version, ensure_answer,
                             change);
        return;
    }
    if (change->resource == RESOURCE_BROKER) {
        ensure_broker(call, change);
        return;
    }
    const struct catalog_stream *stream = stream_named(call, name);
    bool is_first = index == 0;
    if (change->version == 0 && kafka_first_stream(call, change->name) != NULL) {
        change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "this topic already exists");
        return;
    }
    uint64_t version = stream != NULL ? stream->version : 0;
    version = is_first ? change->version : version;
    LOCAL_BUF(body);
    VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM), WITH(name, name),
               WITH(version, version + 1),
               WITH(mode, version == 0 ? RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY
                                       : RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY),
               WITH(allow_data_loss, version != 0));
    size_t spec = pb_begin(&body, ENSURE__STREAM);
    spec_write(call, change, index, stream, &body);
    pb_end(&body, spec);
    kafka_answer_fn *answer = is_first && version == 0 ? created_answer : ensure_answer;
    if (change->refuses_loss && version != 0) {
        kafka_ask(call, BODY(ENSURE), buf_span(&body), answer, change); /* the session checks */
    } else {
        kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), answer, change);
    }
}

static void leftover_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct change *change = ud;
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    change_answer(call, ud, answer);
    if (info.next_offset > 1) {
        change_refuse(call, change, KAFKA_POLICY_VIOLATION, info.name,
                      span_of("this stream has had records: delete it first"));
    }
}

/* The stream of a new partition may exist already, but only unused. */
static void leftover_look(struct kafka_call *call, struct change *change, int64_t index,
                          struct span name)
{
    if (index >= change->old_count && stream_named(call, name) != NULL) {
        kafka_ask_about(call, BODY(DESCRIBE), name, span_of(""), leftover_answer, change);
    }
}

static void ensure_first(struct kafka_call *call)
{
    const struct changes *all = call->state;
    changes_step(call, true, ensure_stream, all->end);
}

static void ensure_others(struct kafka_call *call)
{
    changes_step(call, false, ensure_stream, ensure_first);
}

/* As in Kafka, nothing is done for a name that the request has twice. */
static void changes_refuse_repeats(const struct changes *all)
{
    struct hash *seen = hash_new();
    for (int64_t i = 0; i < all->count; i++) {
        struct change *change = &all->items[i];
        struct change *other =
            change->name.data != NULL ? hash_put(seen, change->name, change) : NULL;
        if (other != NULL && other->resource == change->resource) {
            change_fail(other, KAFKA_INVALID_REQUEST, "the request has this name twice");
            change_fail(change, KAFKA_INVALID_REQUEST, "the request has this name twice");
        }
    }
    hash_destroy(&seen);
}

/* Read the array of a request, and check the rights. */
static void changes_read(struct kafka_call *call, change_read_fn *read, change_write_fn *write,
                         enum kafka_need need)
{
    struct changes *all = call->state = KAFKA_NEW(call, 1, struct changes);
    int64_t room = KAFKA_ITEMS_MAX;
    KAFKA_READ(&call->in, GET(ARRAY, &all->count));
    all->items = KAFKA_NEW(call, all->count, struct change);
    all->need = need;
    all->write = write;
    all->end = changes_reply;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        struct change *change = &all->items[i];
        if (!catalog_is_known(call->frontd->catalog)) {
            change_fail(change, KAFKA_REQUEST_TIMED_OUT, "this node is starting");
        } else if (call->is_catalog_in_doubt) {
            change_fail(change, KAFKA_REQUEST_TIMED_OUT, "the catalogue has no reachable leader");
        } else if (room <= 0) {
            change_fail(change, KAFKA_INVALID_REQUEST, "too many partitions in one request");
        } else if (call->kept_bytes > KAFKA_REPLY_BYTES) {
            change_fail(change, KAFKA_INVALID_REQUEST, "too many settings in one request");
        }
        read(call, change);
        if (change->count < 1 || change->count > KAFKA_PARTITIONS_MAX) {
            change_fail(change, KAFKA_INVALID_PARTITIONS, "a topic has 1 to 10,000 partitions");
        }
        room -= change->error == 0 ? change->count : 1;
        if (change->resource != RESOURCE_BROKER && change->resource != RESOURCE_GROUP) {
            change_check(call, change, need);
        }
    }
    if (need != NEED_DELETE) {
        changes_refuse_repeats(all);
    }
}

/* How many more streams the namespace's quota allows. Deleted ones give way. */
static uint64_t streams_left(const struct kafka_call *call, uint64_t quota)
{
    const struct catalog *catalog = call->frontd->catalog;
    uint64_t used = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, catalog) {
        used += span_equal(stream->namespace_, call->session->namespace_);
    }
    return quota > used ? quota - used : 0;
}

/* 0: there is none. */
static uint64_t streams_quota(const struct kafka_call *call)
{
    const Railgun__Quota *quota =
        users_quota(catalog_users(call->frontd->catalog), call->session->namespace_);
    return quota != NULL ? quota->streams : 0;
}

/* raftd enforces the quota for each stream. But a part of a topic would use it up, and Kafka
 * clients could neither see nor delete that part. */
static void changes_check_quota(struct kafka_call *call)
{
    const struct changes *all = call->state;
    if (streams_quota(call) == 0) {
        return;
    }
    uint64_t left = streams_left(call, streams_quota(call));
    for (int64_t i = 0; i < all->count; i++) {
        struct change *change = &all->items[i];
        uint64_t needed = 0;
        for (int64_t j = change->version != 0 ? change->old_count : 0;
             j < change->count && change->error == 0 && change->resource == 0; j++) {
            char room[NAME_SIZE_MAX];
            needed += stream_named(call, kafka_partition_name(change->name, j, room)) == NULL;
        }
        if (needed <= left) {
            left -= needed;
        } else if (needed > 1) {
            const struct rules_wish about = {ACCESS_ENSURE, RULES_STREAM, change->name, {0}};
            audit_refusal(call->session, "change refused", &about, "QUOTA: too many partitions");
            change_fail(change, KAFKA_POLICY_VIOLATION,
                        "the namespace's quota of streams has no room for these partitions");
        }
    }
}

static void changes_ensure(struct kafka_call *call, int64_t only_validates)
{
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        changes_check_quota(call);
        changes_step(call, false, leftover_look, only_validates ? changes_reply : ensure_others);
    }
}

/* --- CreateTopics and CreatePartitions --- */

static void change_check_rise(struct change *change)
{
    if (change->count <= change->old_count) {
        change_fail(change, KAFKA_INVALID_PARTITIONS, "the number of partitions can only rise");
    }
}

/* The topics may have changed while the request waited. */
static void add_in_turn(struct kafka_call *call)
{
    const struct changes *all = call->state;
    for (int64_t i = 0; i < all->count; i++) {
        struct change *change = &all->items[i];
        if (change->error == 0 && change->version != 0) {
            const struct change wanted = *change;
            change_find(call, change);
            change->count = wanted.count;
            change->factor = wanted.factor;
            change_check_rise(change);
        } else if (change->error == 0 && kafka_first_stream(call, change->name) != NULL) {
            change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "this topic already exists");
        }
    }
    changes_ensure(call, false);
}

/* Requests that add partitions to one topic, or under one quota, take turns. Otherwise the
 * loser would leave partitions behind, or give its settings to those of the winner. */
static void changes_add(struct kafka_call *call, int64_t only_validates)
{
    const struct changes *all = call->state;
    if (call->in.is_bad || only_validates) {
        changes_ensure(call, only_validates);
        return;
    }
    uint64_t *keys = KAFKA_NEW(call, all->count, uint64_t);
    uint64_t namespace_ = hash_bytes(call->session->namespace_, 0);
    bool has_quota = streams_quota(call) != 0;
    size_t count = 0;
    for (int64_t i = 0; i < all->count; i++) {
        if (all->items[i].error == 0) {
            keys[count++] =
                (has_quota ? namespace_ : hash_bytes(all->items[i].name, namespace_)) | 1;
        }
    }
    kafka_take_turn(call, keys, count, add_in_turn);
}

static void setting_apply(struct kafka_call *call, struct change *change,
                          const struct setting_wish *wish, struct buf *settings)
{
    LOCAL_BUF(why);
    bool lacks_value = wish->value.data == NULL && wish->operation != SETTING_DELETE;
    if (wish->operation < SETTING_SET || wish->operation > SETTING_SUBTRACT ||
        (lacks_value && change->resource != 0)) {
        change_refuse(call, change, KAFKA_INVALID_REQUEST, wish->name,
                      span_of("the value is null, or the operation is unknown"));
    } else if (!settings_change(settings, wish, &why)) {
        change_refuse(call, change,
                      wish->is_of_broker ? KAFKA_INVALID_REQUEST : KAFKA_INVALID_CONFIG, wish->name,
                      buf_span(&why));
    }
}

static void settings_read(struct kafka_call *call, struct change *change, bool has_operations)
{
    bool is_of_broker = change->resource == RESOURCE_BROKER;
    struct hash *seen = hash_new();
    LOCAL_BUF(settings);
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    if (count > SETTINGS_MAX) {
        change_fail(change, KAFKA_INVALID_CONFIG, "at most 100 settings can be given");
    }
    settings_own(has_operations ? change->settings : span_of(""), &settings);
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct setting_wish wish = {.is_of_broker = is_of_broker,
                                    .is_of_group = change->resource == RESOURCE_GROUP,
                                    .stored = change->settings};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &wish.name),
                   GET(I8, &wish.operation, .since = has_operations ? 0 : INT16_MAX),
                   GET_BYTES(NULLABLE, &wish.value), SKIP(TAGS));
        if (change->resource != 0 && hash_put(seen, wish.name, change) != NULL) {
            change_fail(change, KAFKA_INVALID_REQUEST, "a setting is named twice");
        }
        if (change->error == 0) {
            setting_apply(call, change, &wish, &settings);
        }
    }
    KAFKA_READ(&call->in, SKIP(TAGS));
    hash_destroy(&seen);
    const char *conflict = settings_conflict(change->settings, buf_span(&settings), is_of_broker);
    change_fail(change, conflict != NULL ? KAFKA_INVALID_CONFIG : 0, conflict);
    if (change->error == 0 && change->resource == RESOURCE_GROUP) {
        const char *problem = group_settings_problem(call, change->name, buf_span(&settings));
        change_fail(change, problem != NULL ? KAFKA_INVALID_CONFIG : 0, problem);
    } else if (change->error == 0 && !is_of_broker) {
        settings_complete(call, change->version != 0 ? &change->settings : NULL, &settings);
    }
    change->settings = kafka_keep(call, buf_span(&settings));
}

/* Read the brokers of the partitions from `from` on, and return the number of these. Without notes,
 * assignments have no effect, so any will do. */
static int64_t assignments_read(struct kafka_call *call, struct change *change, int64_t from,
                                bool has_index)
{
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    bool is_kept = count > 0 && change->error == 0;
    change->brokers = is_kept ? KAFKA_NEW(call, from + count, struct span) : NULL;
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        int64_t index = i;
        int64_t factor = 0;
        struct span brokers;
        KAFKA_READ(&call->in, GET(I32, &index, .since = has_index ? 0 : INT16_MAX));
        const char *problem = factor_read_brokers(call, false, &factor, &brokers);
        if (!is_kept) {
            continue;
        }
        if (index < 0 || index >= count || change->brokers[from + index].size != 0) {
            problem = "the partitions must be numbered from 0, without gaps";
        } else if (change->factor != 0 && factor != change->factor) {
            problem = "all partitions must have the same number of replicas";
        } else {
            change->brokers[from + index] = brokers;
            change->factor = factor;
        }
        change_fail(change, problem != NULL ? KAFKA_INVALID_REPLICA_ASSIGNMENT : 0, problem);
    }
    return count;
}

/* May a new topic have this name? */
static void change_check_name(struct change *change)
{
    const char *problem = kafka_topic_problem(change->name);
    /* Earlier releases took every name that its streams can have. */
    if (change->name.size > KAFKA_NAME_SIZE_MAX &&
        kafka_is_mapped(change->name, change->count > 1 ? change->count - 1 : 0)) {
        problem = "a name has at most 249 characters";
    } else if (kafka_is_reserved(change->name)) {
        problem = "internal topics cannot be created";
    }
    change_fail(change, problem != NULL ? KAFKA_INVALID_TOPIC : 0, problem);
}

static void create_read(struct kafka_call *call, struct change *change)
{
    int64_t factor = 0;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &change->name), GET(I32, &change->count),
               GET(I16, &factor));
    change_check_name(change);
    const struct catalog_stream *first =
        change->error == 0 ? kafka_first_stream(call, change->name) : NULL;
    if (first != NULL && kafka_may(call, NEED_CREATE, first->name)) {
        change_refuse(call, change, KAFKA_TOPIC_ALREADY_EXISTS, change->name,
                      span_of("this topic already exists"));
    }
    int64_t assigned = assignments_read(call, change, 0, true);
    settings_read(call, change, false);
    if (change->count == -1) {
        change->count =
            assigned > 0 ? assigned : (int64_t) call->frontd->settings->kafka_partitions;
    } else if (assigned > 0 && assigned != change->count) {
        change_fail(change, KAFKA_INVALID_REQUEST, "give a number of partitions or assignments");
    }
    change->old_count = 1;
    if (factor == 0 || factor < -1) {
        change_fail(change, KAFKA_INVALID_REPLICATION_FACTOR, "the factor must be above 0, or -1");
    } else if (factor > 0 && assigned <= 0) {
        change->factor = factor < KAFKA_FACTOR_MAX ? factor : KAFKA_FACTOR_MAX;
    }
}

static void create_write(struct kafka_call *call, const struct change *change)
{
    bool shows_settings =
        change->error == 0 && kafka_allows_topic(call, NEED_SEE_SETTINGS, change->name, 0);
    int64_t factor = shows_settings ? change->factor : -1;
    factor =
        factor != 0 ? factor : factor_shown(call->frontd, kafka_first_stream(call, change->name));
    KAFKA_WRITE(
        &call->out, PUT_BYTES(STRING, change->name), PUT_BYTES(UUID, change->id, .since = 7),
        PUT(I16, change->error), PUT_BYTES(NULLABLE, change->message, .since = 1),
        PUT(I32, shows_settings ? change->count : -1, .since = 5), PUT(I16, factor, .since = 5));
    if (!shows_settings || call->out.bytes.size > KAFKA_REPLY_BYTES) {
        KAFKA_WRITE(&call->out, PUT(ARRAY, shows_settings ? -1 : 0, .since = 5));
    } else if (call->out.version >= 5) {
        configs_write_created(call, change->settings, factor);
    }
    if (change->error == 0 && !shows_settings && call->out.is_flexible) {
        /* one tagged field, with tag 0 and two bytes: why the settings are missing */
        KAFKA_WRITE(&call->out, PUT(I8, 1), PUT(I8, 0), PUT(I8, 2),
                    PUT(I16, KAFKA_TOPIC_AUTHORIZATION_FAILED));
    } else {
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
}

static void create_begin(struct kafka_call *call)
{
    int64_t only_validates = 0;
    changes_read(call, create_read, create_write, NEED_CREATE);
    kafka_read_timeout(call);
    KAFKA_READ(&call->in, GET(I8, &only_validates, .since = 1));
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 2));
    changes_add(call, only_validates);
}

void admin_create_topics(struct kafka_call *call)
{
    kafka_prepare_change(call, create_begin);
}

static void wanted_end(struct kafka_call *call)
{
    const struct changes *all = call->state;
    for (int64_t i = 0; i < all->count; i++) {
        int error = all->items[i].error;
        if (all->wanted[i].is_to_create) {
            all->wanted[i].error = error == KAFKA_POLICY_VIOLATION ||
                                           error == KAFKA_INVALID_TOPIC ||
                                           error == KAFKA_TOPIC_AUTHORIZATION_FAILED
                                       ? error
                                       : KAFKA_LEADER_NOT_AVAILABLE;
        }
    }
    call->state = all->state;
    all->next(call);
}

void admin_create_wanted(struct kafka_call *call, struct kafka_wanted *topics, int64_t count,
                         kafka_step_fn *next)
{
    struct changes *all = KAFKA_NEW(call, 1, struct changes);
    int64_t partitions = (int64_t) call->frontd->settings->kafka_partitions;
    int64_t room = KAFKA_ITEMS_MAX;
    *all = (struct changes){
        .count = count, .end = wanted_end, .wanted = topics, .state = call->state, .next = next};
    all->items = KAFKA_NEW(call, count, struct change);
    call->state = all;
    LOCAL_BUF(defaults);
    settings_complete(call, NULL, &defaults);
    struct span settings = kafka_keep(call, buf_span(&defaults));
    for (int64_t i = 0; i < count; i++) {
        struct change *change = &all->items[i];
        *change = (struct change){
            .name = topics[i].name, .old_count = 1, .count = partitions, .settings = settings};
        room -= topics[i].is_to_create ? partitions : 0;
        if (!topics[i].is_to_create || room < 0) { /* the client asks again */
            change_fail(change, KAFKA_LEADER_NOT_AVAILABLE, NULL);
        }
        change_check_name(change);
        change_check(call, change, NEED_CREATE);
    }
    changes_add(call, false);
}

static void grow_read(struct kafka_call *call, struct change *change)
{
    KAFKA_READ(&call->in, GET_BYTES(STRING, &change->name));
    change_find(call, change);
    KAFKA_READ(&call->in, GET(I32, &change->count));
    change_check_rise(change);
    int64_t assigned = assignments_read(call, change, change->old_count, false);
    KAFKA_READ(&call->in, SKIP(TAGS));
    if (assigned > 0 && assigned != change->count - change->old_count) {
        change_fail(change, KAFKA_INVALID_REPLICA_ASSIGNMENT, "each new partition needs one");
    }
}

static void grow_write(struct kafka_call *call, const struct change *change)
{
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, change->name), PUT(I16, change->error),
                PUT_BYTES(NULLABLE, change->message), PUT_TAGS());
}

static void grow_begin(struct kafka_call *call)
{
    int64_t only_validates = 0;
    changes_read(call, grow_read, grow_write, NEED_GROW);
    kafka_read_timeout(call);
    KAFKA_READ(&call->in, GET(I8, &only_validates));
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    changes_add(call, only_validates);
}

void admin_create_partitions(struct kafka_call *call)
{
    kafka_prepare_change(call, grow_begin);
}

/* --- AlterConfigs and IncrementalAlterConfigs --- */

static void broker_find(struct kafka_call *call, struct change *change)
{
    const struct catalog_stream *stream = settings_broker_stream(call);
    change->count = change->old_count = 1;
    change->version = stream != NULL ? stream->version : 0;
    if (!settings_is_broker(change->name)) {
        change_fail(change, KAFKA_INVALID_REQUEST, "the name must be a broker's number, or empty");
    } else if (!kafka_allows(call, NEED_CONFIGURE, span_of("#"))) {
        change_fail(change, KAFKA_CLUSTER_AUTHORIZATION_FAILED,
                    "this needs the right to change all topics");
    } else if (change->error == 0) {
        LOCAL_BUF(settings);
        settings_of_broker(call, change->name, &settings);
        change->settings = kafka_keep(call, buf_span(&settings));
    }
}

static void group_find(struct kafka_call *call, struct change *change)
{
    LOCAL_BUF(settings);
    change->count = change->old_count = 1;
    change_fail(change, group_settings_check(call, change->name, true), NULL);
    change->version = change->error == 0 ? group_settings_read(call, change->name, &settings) : 0;
    change->settings = kafka_keep(call, buf_span(&settings));
}

static void resource_read(struct kafka_call *call, struct change *change)
{
    KAFKA_READ(&call->in, GET(I8, &change->resource), GET_BYTES(STRING, &change->name));
    if (change->resource == RESOURCE_TOPIC) {
        change_find(call, change);
    } else if (change->resource == RESOURCE_BROKER) {
        broker_find(call, change);
    } else if (change->resource == RESOURCE_GROUP) {
        group_find(call, change);
    } else {
        change_fail(change, KAFKA_INVALID_REQUEST,
                    "this kind of resource has no settings in Railgun");
    }
}

static void replace_read(struct kafka_call *call, struct change *change)
{
    resource_read(call, change);
    settings_read(call, change, false);
}

static void amend_read(struct kafka_call *call, struct change *change)
{
    resource_read(call, change);
    settings_read(call, change, true);
}

static void alter_write(struct kafka_call *call, const struct change *change)
{
    KAFKA_WRITE(&call->out, PUT(I16, change->error), PUT_BYTES(NULLABLE, change->message),
                PUT(I8, change->resource), PUT_BYTES(STRING, change->name), PUT_TAGS());
}

static kafka_step_fn alter_begin;

/* All operations on settings can be repeated. */
static void alter_end(struct kafka_call *call)
{
    const struct changes *all = call->state;
    for (int64_t i = 0; i < all->count && all->rounds < ROUNDS_MAX; i++) {
        if (all->items[i].is_overtaken) {
            kafka_prepare_change(call, alter_begin);
            return;
        }
    }
    changes_reply(call);
}

static void alter_begin(struct kafka_call *call)
{
    const struct changes *last = call->state;
    int64_t only_validates = 0;
    call->in = last->request;
    changes_read(call, last->read, alter_write, NEED_CONFIGURE);
    KAFKA_READ(&call->in, GET(I8, &only_validates));
    struct changes *all = call->state;
    all->request = last->request;
    all->read = last->read;
    all->rounds = last->rounds + 1;
    all->end = alter_end;
    changes_ensure(call, only_validates);
}

static void alter(struct kafka_call *call, change_read_fn *read)
{
    struct changes *none = call->state = KAFKA_NEW(call, 1, struct changes);
    *none = (struct changes){.request = call->in, .read = read};
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    kafka_prepare_change(call, alter_begin);
}

void admin_alter_configs(struct kafka_call *call)
{
    alter(call, replace_read);
}

void admin_change_configs(struct kafka_call *call)
{
    alter(call, amend_read);
}

/* --- DeleteTopics --- */

static void delete_read(struct kafka_call *call, struct change *change)
{
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &change->name),
               GET_BYTES(UUID, &change->id, .since = 6), SKIP(TAGS, .since = 6));
    if (change->name.data == NULL && change->id.size != 0 && change->error == 0) {
        const struct catalog_stream *first = kafka_find_topic_id(call, change->id);
        if (first != NULL) {
            change->name = kafka_keep(call, kafka_topic_name(first));
        } else {
            change_fail(change, KAFKA_UNKNOWN_TOPIC_ID, NULL);
        }
    }
    change_find(call, change);
}

static void delete_write(struct kafka_call *call, const struct change *change)
{
    KAFKA_WRITE(&call->out, PUT_BYTES(NULLABLE, change->name),
                PUT_BYTES(UUID, change->id, .since = 6), PUT(I16, change->error),
                PUT_BYTES(NULLABLE, change->message, .since = 5), PUT_TAGS());
}

static void delete_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    if (answer->error != ERR_NOT_FOUND) {
        change_answer(call, ud, answer);
    }
}

static void delete_stream(struct kafka_call *call, struct change *change, int64_t index,
                          struct span name)
{
    (void) index;
    kafka_ask_about(call, BODY(DELETE), name, span_of(""), delete_answer, change);
}

static void delete_first(struct kafka_call *call)
{
    changes_step(call, true, delete_stream, changes_reply);
}

static void delete_begin(struct kafka_call *call)
{
    changes_read(call, delete_read, delete_write, NEED_DELETE);
    kafka_read_timeout(call);
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1));
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        changes_step(call, false, delete_stream, delete_first);
    }
}

void admin_delete_topics(struct kafka_call *call)
{
    kafka_prepare_change(call, delete_begin);
}
