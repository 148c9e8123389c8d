/* page: reads parameters and writes JSON in the forms of nats-server. Owns nothing. */
#include "frontd/nats/monitor/private.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"

#define DEFAULT_ACCOUNT "$G"

enum { LIMIT_DEFAULT = 1024 };

/* --- parameters --- */

struct span page_param(const struct web_call *call, const char *name)
{
    return span_of(or_empty(web_param(call, name)));
}

bool page_flag(struct web_call *call, const char *name)
{
    struct span text = page_param(call, name);
    bool is_set = text.size != 0 && text_is_among(text, "1 t T true True TRUE");
    if (!is_set && text.size != 0 && !text_is_among(text, "0 f F false False FALSE")) {
        web_fail(call, ERR_BAD_REQUEST, STR_FORMAT(64, "%s: must be true or false", name));
    }
    return is_set;
}

uint64_t page_count(struct web_call *call, const char *name)
{
    struct span text = page_param(call, name);
    bool is_negative = span_begins_with(text, span_of("-"));
    uint64_t number = 0;
    if (text.size != 0 && str_to_u64(span_after(text, is_negative), &number) != 0) {
        web_fail(call, ERR_BAD_REQUEST, STR_FORMAT(64, "%s: must be a number", name));
    }
    return is_negative ? 0 : number;
}

struct span page_namespace(const struct web_call *call, const char *name)
{
    struct span account = page_param(call, name);
    return span_is(account, DEFAULT_ACCOUNT) ? span_of(NAME_NAMESPACE) : account;
}

struct span page_account(struct span namespace_)
{
    return span_is(namespace_, NAME_NAMESPACE) ? span_of(DEFAULT_ACCOUNT) : namespace_;
}

struct page_range page_range_of(struct web_call *call)
{
    uint64_t limit = page_count(call, "limit");
    return (struct page_range){page_count(call, "offset"), limit != 0 ? limit : LIMIT_DEFAULT};
}

bool page_range_has(struct page_range self, uint64_t index)
{
    return index >= self.offset && index - self.offset < self.limit;
}

/* --- JSON --- */

void page_text(struct json_writer *out, const char *name, struct span text)
{
    if (text.size != 0) {
        json_put_text(out, name, text);
    }
}

void page_period(struct json_writer *out, const char *name, uint64_t from_us, uint64_t to_us)
{
    static const uint64_t units[] = {UINT64_C(365) * 86400, 86400, 3600, 60};
    uint64_t seconds = to_us > from_us ? (to_us - from_us) / 1000000 : 0;
    uint64_t rest = seconds;
    LOCAL_BUF(text);
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (seconds >= units[i]) {
            buf_printf(&text, "%" PRIu64 "%c", rest / units[i], "ydhm"[i]);
            rest %= units[i];
        }
    }
    buf_printf(&text, "%" PRIu64 "s", rest);
    json_put_text(out, name, buf_span(&text));
}

void page_traffic(struct json_writer *out, const struct nats_traffic *traffic)
{
    json_put_number(out, "in_msgs", traffic->in_messages);
    json_put_number(out, "out_msgs", traffic->out_messages);
    json_put_number(out, "in_bytes", traffic->in_bytes);
    json_put_number(out, "out_bytes", traffic->out_bytes);
}

void page_send(struct web_call *call, const struct json_writer *members)
{
    LOCAL_PAGE(page);
    JSON_OBJECT (&page, NULL) {
        page_text(&page, "server_id", span_of(nats_server_id(call->frontd->nats)));
        jet_time_put(&page, "now", clock_real_us());
        json_put_part(&page, members);
    }
    buf_append_byte(&page.text, '\n');
    web_respond(call, 200, WEB_JSON, json_written(&page));
}
