/* changes: the requests that create, change and delete topics. A topic is several streams, so the
 * first one, which says how many there are, is always changed last: a request that was cut short
 * can be repeated. Must not give the records of an earlier topic to a new one. */
#include "frontd/kafka_admin/private.h"

#include "common/wire/fields.h"

enum { RESOURCE_TOPIC = 2, SETTINGS_MAX = 100 };

/* What a request does to one topic. */
struct change {
    struct span name;
    struct span id;
    int64_t resource;  /* its type, in requests about settings */
    uint64_t version;  /* of the first stream, when the request came; 0: the topic is new */
    int64_t old_count; /* of partitions */
    int64_t count;
    struct span settings;
    int error;
    struct span message;
};

typedef void change_read_fn(struct kafka_call *call, struct change *change);
typedef void change_write_fn(struct kafka_call *call, const struct change *change);
typedef void partition_step_fn(struct kafka_call *call, struct change *change, struct span stream);

struct changes {
    struct change *items;
    int64_t count;
    change_write_fn *write;
    kafka_step_fn *end;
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
static void change_check(struct kafka_call *call, struct change *change, enum access_verb verb)
{
    for (int64_t i = 0; i < change->count && change->error == 0; i++) {
        char room[NAME_SIZE_MAX];
        struct span stream = kafka_partition_name(change->name, i, room);
        if (name_check(stream) != NULL) {
            change_fail(change, KAFKA_INVALID_TOPIC, "the name is too long for several partitions");
        } else if (!admin_allows(call, verb, stream, span_of(""))) {
            change_refuse(call, change, KAFKA_TOPIC_AUTHORIZATION_FAILED, stream,
                          span_of("no role or rule allows this change"));
        } else if (verb == ACCESS_ENSURE && is_read_only(stream_named(call, stream))) {
            change_fail(change, KAFKA_POLICY_VIOLATION, "the topic is frozen, or a mirror's copy");
        }
    }
}

/* Find the topic, and begin with what it has. */
static void change_find(struct kafka_call *call, struct change *change)
{
    const struct catalog_stream *first = NULL;
    change_fail(change, kafka_find_partition(call, change->name, 0, &first), NULL);
    if (change->error == 0) {
        LOCAL_BUF(settings);
        kafka_settings_of(first->spec, &settings);
        change->settings = kafka_keep(call, buf_span(&settings));
        change->id = kafka_keep(call, uuid_span(&first->id));
        change->version = first->version;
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
        KAFKA_WRITE(&call->out, PUT_TAGS());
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
            step(call, change, kafka_partition_name(change->name, j, room));
        }
    }
    kafka_then(call, next);
}

static void ensure_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct ensure_ok_view ok = ensure_ok_view(answer->body);
    struct change *change = ud;
    change_answer(call, ud, answer);
    VIEW_EACH (diff, diff, ok.diff) {
        if (answer->error == 0 && span_is(diff.effect, "locked")) {
            change_refuse(call, change, KAFKA_POLICY_VIOLATION, diff.path,
                          span_of("an operator has locked this field"));
        }
    }
    if (ok.result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        change_fail(change, KAFKA_REQUEST_TIMED_OUT, "the topic was changed meanwhile: try again");
    }
}

static void created_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct change *change = ud;
    change_answer(call, ud, answer);
    if (ensure_ok_view(answer->body).result != RAILGUN__ENSURE_OK__RESULT__CREATED) {
        change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists already");
    } else if (change->error == 0) {
        change->id = kafka_keep(call, ensure_ok_view(answer->body).stream_id);
    }
}

static void ensure_stream(struct kafka_call *call, struct change *change, struct span name)
{
    const struct catalog_stream *stream = stream_named(call, name);
    bool is_first = name.size == change->name.size;
    if (change->version == 0 && stream_named(call, change->name) != NULL) {
        change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists already");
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
    if (!is_first || version == 0 || change->count == change->old_count) {
        kafka_settings_to_limits(change->settings, &body);
        settings_to_compaction(call->frontd, change->settings, stream_named(call, change->name),
                               stream, &body);
    }
    if (is_first) {
        kafka_settings_to_first(change->settings, stream != NULL ? stream->spec : span_of(""),
                                change->count, &body);
    }
    pb_end(&body, spec);
    kafka_ask(call, BODY(ENSURE), buf_span(&body),
              is_first && version == 0 ? created_answer : ensure_answer, change);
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
static void leftover_look(struct kafka_call *call, struct change *change, struct span name)
{
    if (change->old_count < change->count && stream_named(call, name) != NULL) {
        admin_ask_about(call, BODY(DESCRIBE), name, span_of(""), leftover_answer, change);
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

/* Read the array of a request, and check the rights. */
static void changes_read(struct kafka_call *call, change_read_fn *read, change_write_fn *write,
                         enum access_verb verb)
{
    struct changes *all = call->state = KAFKA_NEW(call, 1, struct changes);
    int64_t room = KAFKA_ITEMS_MAX;
    KAFKA_READ(&call->in, GET(ARRAY, &all->count));
    all->items = KAFKA_NEW(call, all->count, struct change);
    all->write = write;
    all->end = changes_reply;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        struct change *change = &all->items[i];
        if (!catalog_is_known(call->frontd->catalog)) {
            change_fail(change, KAFKA_REQUEST_TIMED_OUT, "this node is starting");
        } else if (room <= 0) {
            change_fail(change, KAFKA_INVALID_REQUEST, "too many partitions in one request");
        } else if (call->kept_bytes > ADMIN_REPLY_BYTES) {
            change_fail(change, KAFKA_INVALID_REQUEST, "too many settings in one request");
        }
        read(call, change);
        if (change->count < 1 || change->count > KAFKA_PARTITIONS_MAX) {
            change_fail(change, KAFKA_INVALID_PARTITIONS, "a topic has 1 to 1,000 partitions");
        }
        room -= change->error == 0 ? change->count : 1;
        change_check(call, change, verb);
    }
}

static void changes_ensure(struct kafka_call *call, int64_t only_validates)
{
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        changes_step(call, false, leftover_look, only_validates ? changes_reply : ensure_others);
    }
}

/* --- CreateTopics and CreatePartitions --- */

static void settings_read(struct kafka_call *call, struct change *change, bool has_operations)
{
    LOCAL_BUF(settings);
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    if (count > SETTINGS_MAX) {
        change_fail(change, KAFKA_INVALID_CONFIG, "at most 100 settings can be given");
    }
    buf_append(&settings, has_operations ? change->settings : span_of(""));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct span name = {0};
        struct span value = {0};
        int64_t operation = 0;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name),
                   GET(I8, &operation, .since = has_operations ? 0 : INT16_MAX),
                   GET_BYTES(NULLABLE, &value), SKIP(TAGS));
        const char *problem = change->error == 0
                                  ? settings_change(call->frontd, &settings, name, operation, value)
                                  : NULL;
        if (problem != NULL) {
            change_refuse(call, change, KAFKA_INVALID_CONFIG, name, span_of(problem));
        }
    }
    KAFKA_READ(&call->in, SKIP(TAGS));
    change->settings = kafka_keep(call, buf_span(&settings));
}

/* Returns the number of partitions that get replicas by hand. */
static int64_t assignments_skip(struct kafka_in *in, bool has_index)
{
    int64_t count = 0;
    KAFKA_READ(in, GET(ARRAY, &count));
    for (int64_t i = 0; i < count && !in->is_bad; i++) {
        int64_t brokers = 0;
        KAFKA_READ(in, SKIP(I32, .since = has_index ? 0 : INT16_MAX), GET(ARRAY, &brokers));
        (void) kafka_take(in, brokers > 0 ? (uint64_t) brokers * sizeof(int32_t) : 0);
        KAFKA_READ(in, SKIP(TAGS));
    }
    return count;
}

static void create_read(struct kafka_call *call, struct change *change)
{
    int64_t replicas = 0;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &change->name), GET(I32, &change->count),
               GET(I16, &replicas));
    int64_t assigned = assignments_skip(&call->in, true);
    if (change->count == -1) {
        change->count =
            assigned > 0 ? assigned : (int64_t) call->frontd->settings->kafka_partitions;
    } else if (assigned > 0 && assigned != change->count) {
        change_fail(change, KAFKA_INVALID_REQUEST, "give a number of partitions or assignments");
    }
    change->old_count = 1;
    const char *problem = kafka_topic_problem(change->name);
    if (problem != NULL) {
        change_fail(change, KAFKA_INVALID_TOPIC, problem);
    } else if (kafka_is_internal(change->name)) {
        change_fail(change, KAFKA_INVALID_TOPIC, "Kafka's internal topics cannot be created");
    } else if (replicas == 0 || replicas < -1) {
        change_fail(change, KAFKA_INVALID_REPLICATION_FACTOR, "the factor must be above 0, or -1");
    } else if (stream_named(call, change->name) != NULL &&
               admin_may(call, ACCESS_ENSURE, change->name, span_of(""))) {
        change_fail(change, KAFKA_TOPIC_ALREADY_EXISTS, "the topic exists already");
    }
    settings_read(call, change, false);
}

static void create_write(struct kafka_call *call, const struct change *change)
{
    const struct catalog_stream *first =
        change->error == 0 ? stream_named(call, change->name) : NULL;
    int64_t replicas = first != NULL ? (int64_t) stream_spec_view(first->spec).replicas : -1;
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, change->name),
                PUT_BYTES(UUID, change->id, .since = 7), PUT(I16, change->error),
                PUT_BYTES(NULLABLE, change->message, .since = 1),
                PUT(I32, change->error == 0 ? change->count : -1, .since = 5),
                PUT(I16, replicas, .since = 5));
    if (change->error != 0) {
        KAFKA_WRITE(&call->out, PUT(ARRAY, 0, .since = 5));
    } else if (call->out.version >= 5) {
        settings_write_created(call, first, change->settings);
    }
}

void admin_create_topics(struct kafka_call *call)
{
    int64_t only_validates = 0;
    changes_read(call, create_read, create_write, ACCESS_ENSURE);
    KAFKA_READ(&call->in, SKIP(I32), GET(I8, &only_validates, .since = 1));
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 2));
    changes_ensure(call, only_validates);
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
    for (int64_t i = 0; i < count; i++) {
        struct change *change = &all->items[i];
        *change = (struct change){.name = topics[i].name, .old_count = 1, .count = partitions};
        room -= topics[i].is_to_create ? partitions : 0;
        if (!topics[i].is_to_create || room < 0) { /* the client asks again */
            change_fail(change, KAFKA_LEADER_NOT_AVAILABLE, NULL);
        }
        change_check(call, change, ACCESS_ENSURE);
    }
    changes_ensure(call, false);
}

static void grow_read(struct kafka_call *call, struct change *change)
{
    KAFKA_READ(&call->in, GET_BYTES(STRING, &change->name));
    change_find(call, change);
    KAFKA_READ(&call->in, GET(I32, &change->count));
    int64_t assigned = assignments_skip(&call->in, false);
    KAFKA_READ(&call->in, SKIP(TAGS));
    if (change->count <= change->old_count) {
        change_fail(change, KAFKA_INVALID_PARTITIONS, "the number of partitions can only rise");
    } else if (assigned > 0 && assigned != change->count - change->old_count) {
        change_fail(change, KAFKA_INVALID_REPLICA_ASSIGNMENT, "each new partition needs one");
    }
}

static void grow_write(struct kafka_call *call, const struct change *change)
{
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, change->name), PUT(I16, change->error),
                PUT_BYTES(NULLABLE, change->message));
}

void admin_create_partitions(struct kafka_call *call)
{
    int64_t only_validates = 0;
    changes_read(call, grow_read, grow_write, ACCESS_ENSURE);
    KAFKA_READ(&call->in, SKIP(I32), GET(I8, &only_validates));
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    changes_ensure(call, only_validates);
}

/* --- AlterConfigs and IncrementalAlterConfigs --- */

static void resource_read(struct kafka_call *call, struct change *change)
{
    KAFKA_READ(&call->in, GET(I8, &change->resource), GET_BYTES(STRING, &change->name));
    if (change->resource != RESOURCE_TOPIC) {
        change_fail(change, KAFKA_INVALID_REQUEST, "only the settings of topics can be changed");
    }
    change_find(call, change);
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
                PUT(I8, change->resource), PUT_BYTES(STRING, change->name));
}

static void alter(struct kafka_call *call, change_read_fn *read)
{
    int64_t only_validates = 0;
    changes_read(call, read, alter_write, ACCESS_ENSURE);
    KAFKA_READ(&call->in, GET(I8, &only_validates));
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    changes_ensure(call, only_validates);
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
            change->name = kafka_keep(call, first->name);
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
                PUT_BYTES(NULLABLE, change->message, .since = 5));
}

static void delete_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    if (answer->error != ERR_NOT_FOUND) {
        change_answer(call, ud, answer);
    }
}

static void delete_stream(struct kafka_call *call, struct change *change, struct span name)
{
    admin_ask_about(call, BODY(DELETE), name, span_of(""), delete_answer, change);
}

static void delete_first(struct kafka_call *call)
{
    changes_step(call, true, delete_stream, changes_reply);
}

void admin_delete_topics(struct kafka_call *call)
{
    changes_read(call, delete_read, delete_write, ACCESS_MANAGE);
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1));
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        changes_step(call, false, delete_stream, delete_first);
    }
}
