/* Tests of AMQP's routes, mostly against a slow model that keeps no index. */
#include "frontd/amqp/routing/routes.h"

#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/run/owner.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "tests/lib/test.h"

/* Objects are named by their numbers. The first ones are exchanges, the others queues. */
enum { EXCHANGES = 5, OBJECTS = 10, BINDINGS = 3, KEY_SIZE = 16 };
enum type { MISSING, DIRECT, FANOUT, TOPIC };

struct vhost {
    struct frontd frontd;
    struct amqp_routes *routes;
    struct prng prng;
    struct object {
        enum type type;
        unsigned alternate; /* none, unless it is an exchange */
        unsigned sources[BINDINGS];
        char keys[BINDINGS][KEY_SIZE];
    } objects[OBJECTS];
};

static void vhost_begin(struct vhost *self)
{
    *self = (struct vhost){.frontd = {.loop = loop_new(), .catalog = catalog_new()}};
    self->frontd.owner = owner_new(self->frontd.loop);
    self->routes = amqp_routes_new(&self->frontd, self->frontd.owner);
    prng_init(&self->prng, test_seed());
}

static void vhost_end(struct vhost *self)
{
    owner_destroy(&self->frontd.owner);
    catalog_destroy(&self->frontd.catalog);
    loop_destroy(&self->frontd.loop);
}

static void apply(struct vhost *self, struct catalog_changes_view changes)
{
    LOCAL_BUF(bytes);
    ck_assert_int_eq(
        catalog_apply(self->frontd.catalog, catalog_changes_view_write(&bytes, &changes)), 0);
}

/* Without `bindings`, these two delete it. */
static void put_queue(struct vhost *self, unsigned number, const char *bindings)
{
    apply(self, (struct catalog_changes_view){
                    WITH_MESSAGE(streams, catalog_stream, .namespace_ = span_of("shop"),
                                 .name = span_of(STR_FORMAT(16, "%u", number)), .log_group = number,
                                 .deleted_us = bindings == NULL,
                                 WITH_MESSAGE(spec, stream_spec, .queue = true,
                                              .bindings = span_or_empty(bindings)))});
}

static void put_exchange(struct vhost *self, const char *name, const char *gateway,
                         const char *bindings)
{
    struct catalog_exchange_view exchange = {.namespace_ = span_of("shop"),
                                             .name = span_of(name),
                                             WITH_MESSAGE(spec, exchange_spec,
                                                          .gateway = span_of(gateway),
                                                          .bindings = span_or_empty(bindings))};
    apply(self, bindings != NULL
                    ? (struct catalog_changes_view){.exchanges_view = &exchange}
                    : (struct catalog_changes_view){.exchanges_deleted_view = &exchange});
}

static struct amqp_route find(struct vhost *self, const char *exchange, const char *key,
                              struct span headers)
{
    const struct amqp_message message = {.key = span_of(key), .properties[AMQP_HEADERS] = headers};
    return amqp_routes_find(self->routes, span_of("shop"), span_of(exchange), &message, 0);
}

/* --- the model: a key has one letter for each word, and '_' is an empty word --- */

static const char *dotted(const char *letters, char text[KEY_SIZE])
{
    size_t size = 0;
    for (; *letters != '\0'; letters++) {
        text[size] = *letters;
        size += *letters != '_';
        text[size] = '.';
        size += letters[1] != '\0';
    }
    text[size] = '\0';
    return text;
}

static void random_key(struct vhost *self, char letters[KEY_SIZE])
{
    size_t count = prng_below(&self->prng, 5);
    for (size_t i = 0; i < count; i++) {
        letters[i] = "aab*#_"[prng_below(&self->prng, count == 1 ? 5 : 6)];
    }
    letters[count] = '\0';
}

static bool fits(const char *pattern, const char *key)
{
    if (*pattern == '#') {
        return fits(pattern + 1, key) || (*key != '\0' && fits(pattern, key + 1));
    }
    return *pattern == '\0' || *key == '\0'
               ? *pattern == *key
               : (*pattern == '*' || *pattern == *key) && fits(pattern + 1, key + 1);
}

static bool passes(enum type type, const char *pattern, const char *key)
{
    return type == FANOUT || (type == TOPIC ? fits(pattern, key) : strcmp(pattern, key) == 0);
}

/* Returns `seen` with a bit for each object that is reached. */
static unsigned reach(const struct vhost *self, unsigned at, char keys[2][KEY_SIZE], unsigned seen)
{
    const struct object *from = &self->objects[at];
    bool has_match = false;
    if (from->type == MISSING || (seen >> at & 1) != 0) {
        return seen;
    }
    seen |= 1U << at;
    for (unsigned i = 0; at < EXCHANGES && i < OBJECTS * BINDINGS; i++) {
        const struct object *to = &self->objects[i / BINDINGS];
        const char *pattern = to->keys[i % BINDINGS];
        if (to->type != MISSING && to->sources[i % BINDINGS] == at &&
            (passes(from->type, pattern, keys[0]) || passes(from->type, pattern, keys[1]))) {
            has_match = true;
            seen = reach(self, i / BINDINGS, keys, seen);
        }
    }
    bool goes_on = at < EXCHANGES && !has_match && from->alternate < EXCHANGES;
    return goes_on ? reach(self, from->alternate, keys, seen) : seen;
}

static void change(struct vhost *self, unsigned at)
{
    static const char *const types[] = {"", "direct", "fanout", "topic"};
    LOCAL_BUF(lines);
    char text[KEY_SIZE];
    struct object *object = &self->objects[at];
    object->type = (enum type) prng_below(&self->prng, 4);
    object->alternate = (unsigned) prng_below(&self->prng, OBJECTS);
    for (size_t i = 0; i < BINDINGS; i++) {
        object->sources[i] = (unsigned) prng_below(&self->prng, EXCHANGES + 1);
        random_key(self, object->keys[i]);
        buf_printf(&lines, "%u %s\n", object->sources[i], dotted(object->keys[i], text));
    }
    const char *bindings = object->type != MISSING ? buf_text(&lines) : NULL;
    if (at < EXCHANGES) {
        put_exchange(self, STR_FORMAT(16, "%u", at),
                     STR_FORMAT(80, "amqp.type=%s\namqp.arguments=alternate-exchange=\"%u\"",
                                types[object->type], object->alternate),
                     bindings);
    } else {
        put_queue(self, at, bindings);
    }
}

TEST_WITH(vhost, routes_agree_with_the_model_after_each_change)
{
    for (unsigned turn = 0; turn < 10000; turn++) {
        LOCAL_BUF(array);
        LOCAL_BUF(headers);
        char keys[2][KEY_SIZE];
        char text[KEY_SIZE];
        unsigned start = turn % EXCHANGES;
        unsigned got = 0;
        if (turn % 500 == 0) {
            apply(vhost, (struct catalog_changes_view){.reset = true});
            memset(vhost->objects, 0, sizeof(vhost->objects));
        }
        change(vhost, (unsigned) prng_below(&vhost->prng, OBJECTS));
        random_key(vhost, keys[0]);
        random_key(vhost, keys[1]);
        amqp_put_value(&array, (struct amqp_value){'S', span_of(dotted(keys[1], text))});
        amqp_put_field(&headers, span_of(turn % 2 != 0 ? "CC" : "BCC"),
                       (struct amqp_value){'A', buf_span(&array)});
        struct amqp_route route =
            find(vhost, STR_FORMAT(16, "%u", start), dotted(keys[0], text), buf_span(&headers));
        for (size_t i = 0; i < route.target_count; i++) {
            got += 1U << route.targets[i].stream->log_group;
        }
        ck_assert(route.has_exchange == (vhost->objects[start].type != MISSING));
        ck_assert_uint_eq(got >> EXCHANGES, reach(vhost, start, keys, 0) >> EXCHANGES);
    }
}

/* --- single rules --- */

TEST_WITH(vhost, a_pattern_with_60_wildcards_is_decided)
{
    LOCAL_BUF(line);
    LOCAL_BUF(key);
    buf_append_text(&line, "amq.topic ");
    for (int i = 0; i < 60; i++) {
        buf_append_text(&line, "#.a.");
        buf_append_text(&key, "a.a.");
    }
    put_queue(vhost, 1, buf_text(&line));
    ck_assert_uint_eq(find(vhost, "amq.topic", buf_text(&key), span_of("")).target_count, 1);
    buf_append_text(&key, "z");
    ck_assert_uint_eq(find(vhost, "amq.topic", buf_text(&key), span_of("")).target_count, 0);
}

TEST_WITH(vhost, routes_follow_10000_queues_that_come_and_go)
{
    for (unsigned turn = 0; turn < 20000; turn++) {
        unsigned number = 1 + turn % 10000;
        const char *key = STR_FORMAT(16, "%u", number);
        bool comes = turn < 10000;
        put_queue(vhost, number, comes ? STR_FORMAT(64, "amq.fanout\namq.topic #.%s", key) : NULL);
        ck_assert_uint_eq(find(vhost, "amq.topic", key, span_of("")).target_count, comes);
        ck_assert(find(vhost, "", key, span_of("")).is_complete == comes);
    }
}

TEST_WITH(vhost, an_auto_delete_exchange_is_gone_with_its_last_binding)
{
    put_exchange(vhost, "x", "amqp.type=fanout\namqp.flags=auto-delete", "");
    ck_assert(find(vhost, "x", "", span_of("")).has_exchange);
    put_exchange(vhost, "x", "amqp.type=fanout\namqp.flags=auto-delete\namqp.binds=1", "");
    put_queue(vhost, 1, "x");
    put_queue(vhost, 1, "x key");
    ck_assert_ptr_null(amqp_routes_walk_unused(vhost->routes, &(size_t){0}));
    put_queue(vhost, 1, NULL);
    ck_assert(!find(vhost, "x", "", span_of("")).has_exchange);
    ck_assert_ptr_nonnull(amqp_routes_walk_unused(vhost->routes, &(size_t){0}));
}

static void change_queue(struct vhost *self, unsigned number, const char *removed,
                         const char *added)
{
    apply(self, (struct catalog_changes_view){
                    WITH_MESSAGE(bindings, catalog_bindings, .log_group = number,
                                 WITH_MESSAGE(change, binding_change, .removed = span_of(removed),
                                              .added = span_of(added)))});
}

TEST_WITH(vhost, a_binding_lasts_until_each_of_its_spellings_is_removed)
{
    LOCAL_BUF(lines);
    const struct amqp_binding binding = {span_of("amq.direct"), span_of("a"), span_of("")};
    put_queue(vhost, 1, "amq.direct a\n\"amq.direct\"  a\namq.direct a\namq.direct b");
    const struct amqp_bound queue = {
        .stream = amqp_routes_stream(vhost->routes, span_of("shop"), span_of("1"))};
    amqp_routes_put_lines(vhost->routes, queue, &binding, &lines);
    ck_assert_str_eq(buf_text(&lines), "\"amq.direct\"  a\namq.direct a\n");
    change_queue(vhost, 1, "amq.direct a", "amq.direct c\namq.direct b");
    ck_assert_uint_eq(find(vhost, "amq.direct", "a", span_of("")).target_count, 1);
    change_queue(vhost, 1, "\"amq.direct\"  a\namq.direct b", "");
    for (const char *key = "a\0b\0c\0"; *key != '\0'; key += 2) {
        ck_assert_uint_eq(find(vhost, "amq.direct", key, span_of("")).target_count, *key == 'c');
    }
    ck_assert_str_eq((const char *) line_set_text(queue.stream->bindings).data, "amq.direct c");
}

TEST_WITH(vhost, only_a_positive_delay_stops_a_message_at_a_delaying_exchange)
{
    put_exchange(vhost, "later",
                 "amqp.type=x-delayed-message\namqp.arguments=x-delayed-type=direct", "amq.fanout");
    put_queue(vhost, 1, "amq.fanout");
    put_queue(vhost, 2, "later key");
    for (int64_t ms = -5; ms <= 5; ms += 5) {
        LOCAL_BUF(headers);
        amqp_put_integer_field(&headers, "x-delay", ms);
        struct amqp_route route = find(vhost, "amq.fanout", "key", buf_span(&headers));
        ck_assert_uint_eq(route.target_count, ms > 0 ? 1 : 2);
        ck_assert_uint_eq(route.delayer_count, ms > 0);
        ck_assert(ms <= 0 || (route.delay_ms == 5 && span_is(route.delayers[0], "later")));
    }
}

/* --- x-consistent-hash --- */

enum { HASHED_KEYS = 6000 };

/* The number of the only queue that the exchange `hash` chooses for a key. */
static unsigned hashed_to(struct vhost *self, unsigned key)
{
    struct amqp_route route = find(self, "hash", STR_FORMAT(16, "key-%u", key), span_of(""));
    ck_assert_uint_eq(route.target_count, 1);
    return (unsigned) route.targets[0].stream->log_group;
}

TEST_WITH(vhost, a_hash_spreads_keys_by_the_first_valid_weight_of_each_queue)
{
    unsigned counts[5] = {0};
    put_exchange(vhost, "hash", "amqp.type=x-consistent-hash", "");
    put_queue(vhost, 1, "hash 10\nhash 500");
    put_queue(vhost, 2, "hash word\nhash 20");
    put_queue(vhost, 3, "hash 30");
    put_queue(vhost, 4, "hash 0");
    change_queue(vhost, 1, "", "hash 600");
    for (unsigned key = 0; key < HASHED_KEYS; key++) {
        counts[hashed_to(vhost, key)]++;
    }
    for (unsigned queue = 1; queue <= 3; queue++) {
        ck_assert_uint_gt(counts[queue], 1000 * queue - 150);
    }
    ck_assert_uint_eq(counts[4], 0);
}

TEST_WITH(vhost, a_queue_that_comes_or_goes_moves_only_its_own_keys)
{
    unsigned before[HASHED_KEYS];
    put_exchange(vhost, "hash", "amqp.type=x-consistent-hash", "");
    for (unsigned queue = 1; queue <= 4; queue++) {
        put_queue(vhost, queue, "hash 1");
    }
    for (unsigned key = 0; key < HASHED_KEYS; key++) {
        before[key] = hashed_to(vhost, key);
    }
    put_queue(vhost, 1, NULL);
    put_queue(vhost, 5, "hash 1");
    put_queue(vhost, 2, "hash 1"); /* it comes last now, as it might after a restart */
    for (unsigned key = 0; key < HASHED_KEYS; key++) {
        unsigned queue = hashed_to(vhost, key);
        ck_assert(queue == before[key] || before[key] == 1 || queue == 5);
    }
}

TEST_WITH(vhost, every_release_hashes_a_key_to_the_same_queue)
{
    LOCAL_BUF(queues);
    put_exchange(vhost, "hash", "amqp.type=x-consistent-hash", "");
    for (unsigned queue = 1; queue <= 9; queue++) {
        put_queue(vhost, queue, STR_FORMAT(16, "hash %u", queue));
    }
    for (unsigned key = 0; key < 24; key++) {
        buf_printf(&queues, "%u", hashed_to(vhost, key));
    }
    ck_assert_str_eq(buf_text(&queues), "983589322965977679668385");
}
