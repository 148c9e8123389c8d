/* batch: see the header. Signs as the Standard Webhooks specification says. */
#include "pushd/batch.h"

#include <inttypes.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <strings.h>

#include "common/base/base64.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/search.h"
#include "common/base/text.h"
#include "common/show/record_json.h"
#include "common/wire/cut_url.h"
#include "common/wire/push_secret.h"

enum {
    PLAIN_SIZE_MAX = 512,
    PASSED_BYTES_MAX = 6000, /* of a record's key and headers; many servers take 8 KiB in all */
};

static struct span span_from(struct rg_bytes bytes)
{
    return span_make(bytes.data, bytes.size);
}

/* --- records --- */

static void append_record(struct buf *out, const struct rg_record *record)
{
    const struct batch_record parts = {.payload = span_from(record->payload),
                                       .id = span_from(record->id),
                                       .key = span_from(record->key),
                                       .raw = span_from(record->raw)};
    record_json_write(out, record->offset, record->ts_us, &parts);
    out->size--; /* the newline */
}

/* Can a publisher's text be the value of an HTTP header? */
static bool is_header_text(struct span text)
{
    bool is_plain = text_trim(text).size != 0 && text.size <= PLAIN_SIZE_MAX;
    for (size_t i = 0; is_plain && i < text.size; i++) {
        is_plain = text.data[i] >= ' ' && text.data[i] <= '~';
    }
    return is_plain;
}

/* The value of the record's first header of this name that HTTP can carry; empty: none. */
static struct span plain_header(const struct rg_record *record, const char *name)
{
    struct rg_header header;
    for (size_t cursor = 0; rg_record_header(record, &cursor, &header);) {
        if (header.name.size == strlen(name) &&
            strncasecmp(header.name.data, name, strlen(name)) == 0 &&
            is_header_text(span_from(header.value))) {
            return span_from(header.value);
        }
    }
    return (struct span){0};
}

static struct span type_of(const struct rg_record *record)
{
    struct span type = plain_header(record, "content-type");
    if (type.size != 0) {
        return type;
    }
    struct span text = text_trim(span_from(record->payload));
    if (!utf8_is_valid(text)) {
        return span_of("application/octet-stream");
    }
    bool is_json = text.size != 0 && (text.data[0] == '{' || text.data[0] == '[');
    return span_of(is_json ? "application/json" : "text/plain; charset=utf-8");
}

/* Percent-encode what the name or value of a header cannot have, or would lose. */
static void append_encoded(struct buf *out, struct span text, bool is_name)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool is_plain = is_name       ? push_is_name_byte(byte)
                        : byte == ' ' ? i != 0 && i + 1 != text.size
                                      : byte > ' ' && byte <= '~';
        if (is_plain && byte != '%') {
            buf_append_byte(out, byte);
        } else {
            buf_printf(out, "%%%02X", byte);
        }
    }
}

/* Returns false, with nothing appended, if the header does not fit. */
static bool pass_on(struct buf *out, const char *prefix, struct span name, struct span value)
{
    size_t before = out->size;
    buf_append_text(out, prefix);
    append_encoded(out, name, true);
    buf_append_text(out, value.size != 0 ? ": " : ";"); /* libcurl's form of an empty header */
    append_encoded(out, value, false);
    buf_append_byte(out, 0);
    out->size = out->size <= PASSED_BYTES_MAX ? out->size : before;
    return out->size != before;
}

/* The prefix keeps publishers from setting headers that mean something to the receiver. */
static void append_key_and_headers(struct buf *out, const struct rg_record *record)
{
    static const char *const traces[] = {"traceparent", "tracestate"};
    struct rg_header header;
    unsigned omitted = 0;
    for (size_t i = 0; i < sizeof(traces) / sizeof(traces[0]); i++) {
        struct span value = plain_header(record, traces[i]);
        if (value.size != 0) {
            buf_printf(out, "%s: %.*s%c", traces[i], (int) value.size, value.data, 0);
        }
    }
    if (record->key.size != 0) {
        omitted += !pass_on(out, "Railgun-Key", (struct span){0}, span_from(record->key));
    }
    for (size_t cursor = 0; rg_record_header(record, &cursor, &header);) {
        omitted +=
            !pass_on(out, "Railgun-Header-", span_from(header.name), span_from(header.value));
    }
    if (rg_record_is_null(record)) {
        buf_printf(out, "Railgun-Null: true%c", 0);
    }
    if (omitted != 0) {
        buf_printf(out, "Railgun-Omitted-Headers: %u%c", omitted, 0);
    }
}

void batch_add(struct batch *self, bool is_single, const struct rg_record *record)
{
    if (batch_count(self) == 0) {
        self->first = record->offset;
        self->epoch = record->epoch;
        self->failed = record->failed;
        self->is_single = is_single;
    } else {
        INVARIANT(!self->is_single && record->offset >= self->next);
        buf_append_text(&self->body, ", ");
    }
    self->next = record->offset + 1;
    buf_append(&self->offsets, span_make(&record->offset, sizeof(record->offset)));
    if (!self->is_single) {
        append_record(&self->body, record);
        return;
    }
    buf_append(&self->body, span_from(record->payload));
    append_key_and_headers(&self->headers, record);
    buf_append_text(&self->headers, "Content-Type: ");
    buf_append(&self->headers, type_of(record));
    buf_append_byte(&self->headers, 0);
}

uint64_t batch_count_below(const struct batch *self, uint64_t offset)
{
    const uint64_t *offsets = (const void *) self->offsets.data;
    size_t count;
    SEARCH_SORTED(count, batch_count(self), offsets[count] < offset);
    return count;
}

/* --- the request --- */

static void wrap_records(struct batch *self, const struct target *target)
{
    struct buf body = {0};
    buf_append_text(&body, "{\"stream\": ");
    json_quoted(&body, span_of(target->entry->stream));
    buf_printf(&body,
               ", \"stream_id\": \"%s\", \"epoch\": %" PRIu64 ", \"from\": %" PRIu64
               ", \"next\": %" PRIu64 ", \"records\": [",
               target->stream_id, self->epoch, self->from,
               self->is_question ? self->from : self->next);
    if (!self->is_question) {
        buf_append(&body, buf_span(&self->body));
    }
    buf_append_text(&body, "]}");
    buf_release(&self->body);
    self->body = body;
    buf_printf(&self->headers, "Content-Type: application/json%c", 0);
}

static void append_signature(struct buf *out, const char *secret, struct span content)
{
    struct buf key = {0};
    uint8_t sum[SHA256_DIGEST_LENGTH];
    if (secret != NULL && push_secret_read(span_of(secret), &key) == 0 &&
        HMAC(EVP_sha256(), key.data, (int) key.size, content.data, content.size, sum, NULL) !=
            NULL) {
        buf_append_text(out, " v1,");
        base64_encode(out, span_make(sum, sizeof(sum)));
    }
    buf_erase(&key);
}

static void append_secrets(struct batch *self, const Railgun__PushEntry *entry)
{
    struct span rest = span_or_empty(entry->headers);
    buf_printf(&self->secrets, "%s %s", entry->secret,
               entry->old_secret != NULL ? entry->old_secret : "");
    buf_append_byte(&self->secrets, ' ');
    buf_append(&self->secrets, url_after_host(span_of(entry->spec->push->url)));
    for (struct span name, value; push_headers_next(&rest, &name, &value);) {
        buf_printf(&self->headers, "%.*s: %.*s%c", (int) name.size, name.data, (int) value.size,
                   value.data, 0);
        buf_printf(&self->secrets, " %.*s", (int) value.size, value.data);
    }
}

void batch_finish(struct batch *self, const struct target *target, uint64_t now_s)
{
    LOCAL_BUF(content);
    if (self->is_single) {
        buf_printf(&self->headers, "Railgun-Stream: %s%cRailgun-Stream-Id: %s%c",
                   target->entry->stream, 0, target->stream_id, 0);
        buf_printf(&self->headers, "Railgun-Offset: %" PRIu64 "%cRailgun-Epoch: %" PRIu64 "%c",
                   self->first, 0, self->epoch, 0);
    } else {
        wrap_records(self, target);
    }
    append_secrets(self, target->entry);
    /* The ID is the same if, and only if, the same offsets are sent again. */
    buf_printf(&content, "%s_%" PRIu64 "_%" PRIu64 "_%" PRIu64 "_%" PRIu64, target->stream_id,
               target->entry->group_id, self->from, self->first, self->next);
    if (batch_count(self) == 0 || self->is_question) {
        buf_printf(&content, "_%" PRIu64, now_s); /* each of these must be looked at */
    } else if (batch_count(self) != self->next - self->first) {
        buf_printf(&content, "_%" PRIx64, hash_bytes(buf_span(&self->offsets), 0));
    }
    buf_printf(&self->headers, "webhook-id: %s%cwebhook-timestamp: %" PRIu64 "%cwebhook-signature:",
               buf_text(&content), 0, now_s, 0);
    buf_printf(&content, ".%" PRIu64 ".", now_s);
    buf_append(&content, buf_span(&self->body));
    append_signature(&self->headers, target->entry->secret, buf_span(&content));
    append_signature(&self->headers, target->entry->old_secret, buf_span(&content));
    buf_append_byte(&self->headers, 0);
}

void batch_release(struct batch *self)
{
    buf_release(&self->body);
    buf_erase(&self->headers);
    buf_erase(&self->secrets);
    buf_release(&self->offsets);
    *self = (struct batch){0};
}
