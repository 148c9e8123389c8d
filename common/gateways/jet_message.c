/* jet_message: see the header. */
#include "common/gateways/jet_message.h"

#include <openssl/sha.h>

#include "common/base/foreign_name.h"
#include "common/base/json_reader.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/topic.h"
#include "common/gateways/jet_version.h"

#define TTL_MS_MAX (UINT64_C(100) * 365 * 24 * 3600 * 1000)

enum { ID_SIZE_MAX = 128, TTL_MS_MIN = 1000, MARKER_BYTES = 2048 /* besides the name */ };

static void append_replacing(struct buf *out, struct span name, uint8_t from, uint8_t to)
{
    for (size_t i = 0; i < name.size; i++) {
        buf_append_byte(out, name.data[i] == from ? to : name.data[i]);
    }
}

/* Names go into subjects and JSON as they are. */
bool jet_name_is_foreign(struct span shown)
{
    bool is_foreign = false;
    for (size_t i = 0; i < shown.size; i++) {
        uint8_t byte = shown.data[i];
        if (name_byte_is_allowed(byte) || byte == '~') {
            continue;
        }
        if (byte <= ' ' || strchr(".*>/\\\"\x7f", byte) != NULL) {
            return false;
        }
        is_foreign = true;
    }
    return is_foreign && topic_check(shown) == NULL && pb_is_text(shown);
}

void jet_stream_name(struct buf *out, struct span shown)
{
    if (jet_name_is_foreign(shown)) {
        foreign_name_encode(out, shown);
    } else {
        append_replacing(out, shown, '~', '.');
    }
}

void jet_group_name(struct buf *out, struct span shown)
{
    LOCAL_BUF(name);
    append_replacing(&name, shown, '~', '.');
    if (name.size != 0) {
        foreign_name_encode(out, buf_span(&name));
    }
}

/* A native name may look encoded by chance. */
static bool is_stream_name_of(struct span name, struct span shown)
{
    LOCAL_BUF(again);
    jet_stream_name(&again, shown);
    return span_equal(buf_span(&again), name);
}

void jet_show_name(struct buf *out, struct span name, bool is_group)
{
    LOCAL_BUF(given);
    if (span_begins_with(name, span_of("_"))) {
        foreign_name_decode(&given, name);
        name = is_group || is_stream_name_of(name, buf_span(&given)) ? buf_span(&given) : name;
    }
    append_replacing(out, name, '.', '~');
}

static struct span id_of(struct span value, uint8_t hash[SHA256_DIGEST_LENGTH])
{
    return value.size <= ID_SIZE_MAX
               ? value
               : span_make(SHA256(value.data, value.size, hash), SHA256_DIGEST_LENGTH);
}

void jet_wish_refuse(struct jet_wishes *self, enum jet_refusal refusal, const char *hint)
{
    self->refusal = refusal;
    buf_set(&self->hint, span_of(hint));
}

static void header_refuse(struct jet_wishes *self, enum jet_refusal refusal, struct span name,
                          const char *reason)
{
    self->refusal = refusal;
    buf_set(&self->hint, name);
    buf_append_text(&self->hint, reason);
}

/* Of two headers with the same name, the first counts. */
static void condition_read(struct jet_wishes *self, struct span name, struct span value)
{
    struct expect_view *expect = &self->expect;
    uint64_t last = 0;
    if (str_to_u64(value, &last) != 0 || last > INT64_MAX) {
        last = INT64_MAX; /* no message has this sequence */
    }
    if (span_is(name, JET_OF_SUBJECT) && !expect->has_key_offset) {
        expect->has_key_offset = true;
        expect->key_offset = last;
    } else if (span_is(name, JET_EXPECTED "Last-Sequence") && !expect->has_next_offset) {
        expect->has_next_offset = true;
        expect->next_offset = last + 1;
    } else if (span_is(name, JET_EXPECTED "Last-Msg-Id") && !expect->has_last_id) {
        expect->has_last_id = true;
        expect->last_id = id_of(value, self->hashes[1]);
    } else {
        return;
    }
    self->conditions++;
}

bool jet_ttl_read(const struct jet_traits *traits, struct span value, uint64_t *ret_ms)
{
    uint64_t seconds = 0;
    uint64_t ms = str_to_u64(value, &seconds) == 0 ? min_u64(seconds, TTL_MS_MAX) * 1000
                                                   : jet_duration_ms(value);
    /* Only "never", which is 0, outlasts max_age. */
    *ret_ms = min_u64(ms, traits->max_age_ms != 0 ? traits->max_age_ms : TTL_MS_MAX);
    return ms >= TTL_MS_MIN || str_is_any_case(value, "never");
}

static void ttl_read(struct jet_wishes *self, const struct jet_traits *traits, struct span value)
{
    bool is_valid = jet_ttl_read(traits, value, &self->extras.ttl_ms);
    self->extras.has_ttl_ms = true;
    if (!traits->allows_ttl) {
        jet_wish_refuse(self, JET_NO_TTL, "");
    } else if (!is_valid) {
        jet_wish_refuse(self, JET_BAD_TTL, "");
    }
}

static void schedule_note(struct jet_wishes *self, const struct jet_traits *traits,
                          struct span name, struct span value)
{
    if (!traits->has_timers) {
        header_refuse(self, JET_NO_SCHEDULES, name, " needs a stream with allow_msg_schedules");
    } else if (span_is(name, JET_SCHEDULE)) {
        self->is_schedule = true;
    } else if (span_is(name, JET_SCHEDULE "-Target") && self->schedule_target.size == 0) {
        self->schedule_target = value;
    } else if (span_is(name, JET_SCHEDULE "-Next") || span_is(name, "Nats-Scheduler")) {
        header_refuse(self, JET_BAD_SCHEDULER, name,
                      " in a publish" JET_UNSUPPORTED ": to cancel a schedule, purge its subject");
    }
}

static void rollup_read(struct jet_wishes *self, const struct jet_traits *traits, struct span value)
{
    self->rolls_up_all = str_is_any_case(value, "all");
    self->extras.replaces = self->rolls_up_all || str_is_any_case(value, "sub");
    if (!traits->allows_rollup) {
        jet_wish_refuse(self, JET_NO_ROLLUP, "");
    } else if (!self->extras.replaces) {
        jet_wish_refuse(self, JET_BAD_ROLLUP, STR_FORMAT(80, "\"%s\"", STR_ESCAPE(64, value)));
    }
}

static void wish_read(struct jet_wishes *self, const struct jet_traits *traits, struct span stream,
                      struct span name, struct span value)
{
    if (value.size == 0) {
        return; /* it asks for nothing */
    }
    if (span_is(name, "Nats-Msg-Id") && self->id.size == 0) {
        self->id = id_of(value, self->hashes[0]);
    } else if (span_is(name, JET_EXPECTED "Stream")) {
        LOCAL_BUF(expected);
        jet_stream_name(&expected, value);
        if (!span_equal(buf_span(&expected), stream)) {
            jet_wish_refuse(self, JET_WRONG_STREAM, "");
        }
    } else if (span_is(name, JET_OF_SUBJECT) || span_is(name, JET_EXPECTED "Last-Msg-Id") ||
               span_is(name, JET_EXPECTED "Last-Sequence")) {
        condition_read(self, name, value);
    } else if (span_is(name, JET_OF_SUBJECT "-Subject")) {
        self->expect.key = value;
    } else if (span_is(name, "KV-Operation")) {
        self->extras.is_null = span_is(value, "DEL") || span_is(value, "PURGE");
    } else if (span_is(name, "Nats-Marker-Reason")) {
        self->extras.is_null = true;
    } else if (span_is(name, "Nats-TTL") && !self->extras.has_ttl_ms) {
        ttl_read(self, traits, value);
    } else if (span_is(name, "Nats-Rollup")) {
        rollup_read(self, traits, value);
    } else if (span_begins_with(name, span_of("Nats-Batch-"))) {
        header_refuse(self, JET_NO_ATOMIC_BATCHES, name, ": an atomic batch" JET_UNSUPPORTED);
    } else if (span_begins_with(name, span_of(JET_SCHEDULE))) {
        schedule_note(self, traits, name, value);
    } else if (span_is(name, "Nats-Incr")) {
        header_refuse(self, JET_NO_COUNTERS, name, ": a message counter" JET_UNSUPPORTED);
    } else if (span_begins_with(name, span_of(JET_EXPECTED))) {
        header_refuse(self, JET_REFUSED, name, JET_UNSUPPORTED);
    }
}

/* Cut the next line off a block of headers. Returns its name. */
static struct span header_take(struct span *lines, struct span *ret_value)
{
    struct span line = str_take(lines, '\n');
    line.size -= line.size != 0 && line.data[line.size - 1] == '\r';
    struct span name = str_take(&line, ':');
    *ret_value = str_trim(line);
    return name;
}

static struct span header_find(struct span lines, const char *name)
{
    struct span value;
    bool may_have = lines.size != 0 && memmem(lines.data, lines.size, name, strlen(name)) != NULL;
    while (may_have && lines.size != 0) {
        if (span_is(header_take(&lines, &value), name)) {
            return value;
        }
    }
    return span_of("");
}

bool jet_level_is_too_low(struct span lines)
{
    struct span value = header_find(lines, "Nats-Required-Api-Level");
    uint64_t level = 0;
    return value.size != 0 && (str_to_u64(value, &level) != 0 || level > JET_API_LEVEL);
}

bool jet_is_only_traced(struct span lines)
{
    struct span value = header_find(lines, "Nats-Trace-Only");
    return value.size != 0 && header_find(lines, "Nats-Trace-Dest").size != 0 &&
           (span_is(value, "1") || str_is_any_case(value, "true") || str_is_any_case(value, "on"));
}

void jet_headers_read(struct jet_wishes *self, const struct jet_traits *traits, struct span stream,
                      struct span lines, struct span payload, struct buf *headers)
{
    for ((void) str_take(&lines, '\n'); lines.size != 0;) {
        struct span value;
        struct span name = header_take(&lines, &value);
        if (!pb_is_text(name)) {
            jet_wish_refuse(self, JET_BAD_REQUEST, "a header's name is not UTF-8");
        } else if (name.size != 0) {
            wish_read(self, traits, stream, name, value);
            batch_header_append(headers, name, value);
        }
    }
    self->extras.is_null &= traits->is_table && payload.size == 0;
    if (self->extras.is_null && traits->has_markers && !self->extras.has_ttl_ms) {
        self->extras.has_ttl_ms = true; /* an earlier expiry would take the key's history along */
        self->extras.ttl_ms = traits->max_age_ms;
    }
}

bool jet_deletes_object(const struct batch_record *record)
{
    if (!record->replaces || !span_begins_with(record->key, span_of("$O.")) ||
        record->payload.size == 0 || record->payload.size > record->key.size + MARKER_BYTES) {
        return false;
    }
    LOCAL_BUF(json);
    buf_append(&json, record->payload);
    struct parser parser = {.at = json.data, .end = json.data + json.size};
    struct text field;
    bool is_deleted = false;
    (void) parser_expect(&parser, '{');
    for (bool first = true; parser_next_field(&parser, first, &field); first = false) {
        parser_space(&parser);
        const uint8_t *value = parser.at;
        parser_skip(&parser);
        if (span_is(span_make(field.data, field.size), "deleted")) {
            is_deleted = span_is(span_make(value, (size_t) (parser.at - value)), "true");
        }
    }
    return is_deleted && parser.problem == NULL;
}
