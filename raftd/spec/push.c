/* spec_push: see the header. Must never put a secret or a URL into a message for people. */
#include "raftd/spec/push.h"

#include "common/base/err.h"
#include "common/wire/push_secret.h"

static const uint64_t MAKER =
    SPEC_BIT(SPEC_GROUP_PUSH_MAKER) | SPEC_BIT(SPEC_GROUP_PUSH_MAKER_CREATED);
static const uint64_t SECRETS = SPEC_BIT(SPEC_GROUP_PUSH_SECRET) |
                                SPEC_BIT(SPEC_GROUP_PUSH_OLD_SECRET) |
                                SPEC_BIT(SPEC_GROUP_PUSH_HEADERS);
static const uint64_t TARGET = SPEC_BIT(SPEC_GROUP_PUSH_URL) | SPEC_BIT(SPEC_GROUP_PUSH_FORMAT);

bool spec_is_push(const struct spec *self)
{
    return self->kind == SPEC_GROUP && self->numbers[SPEC_GROUP_PUSH_URL] != 0;
}

bool spec_push_is_secret(const struct spec *self, unsigned field)
{
    return self->kind == SPEC_GROUP ? (SECRETS & SPEC_BIT(field)) != 0
                                    : field == SPEC_STREAM_MIRROR_SECRET;
}

bool spec_push_is_maker(const struct spec *self, unsigned field)
{
    return self->kind == SPEC_GROUP && (MAKER & SPEC_BIT(field)) != 0;
}

void spec_push_imply(struct spec *wanted)
{
    if (spec_is_push(wanted) && !spec_is_given(wanted, SPEC_GROUP_MODE)) {
        spec_set(wanted, SPEC_GROUP_MODE, RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE);
    }
}

static const char *url_problem(const char *url)
{
    bool is_http = strncmp(url, "http://", 7) == 0 || strncmp(url, "https://", 8) == 0;
    if (!is_http) {
        return "push.url: must begin with http:// or https://";
    }
    const char *host = strchr(url, '/') + 2;
    size_t host_size = strcspn(host, "/?#");
    if (host_size == 0 || host[0] == ':') {
        return "push.url: has no host";
    }
    if (memchr(host, '@', host_size) != NULL) {
        return "push.url: must have no user or password, because others can see it";
    }
    for (const unsigned char *at = (const unsigned char *) url; *at != '\0'; at++) {
        if (*at <= ' ' || *at >= 0x7f) {
            return "push.url: must be ASCII without spaces; write other bytes as %XX";
        }
    }
    return NULL;
}

static bool secret_is_valid(const struct spec *self, unsigned field)
{
    LOCAL_SECRET(key);
    const char *text = spec_text(self, field);
    return text[0] == '\0' || push_secret_read(span_of(text), &key) == 0;
}

int spec_push_check(const struct spec *wanted, struct buf *problem)
{
    /* A specification that was filled with defaults has all fields, but no values. */
    bool asks = false;
    for (unsigned i = 0; wanted->kind == SPEC_GROUP && i < SPEC_GROUP_FIELD_COUNT; i++) {
        asks = asks || (((TARGET | MAKER | SECRETS) & SPEC_BIT(i)) != 0 && wanted->numbers[i] != 0);
    }
    if (!asks) {
        return 0;
    }
    const char *reason = url_problem(spec_text(wanted, SPEC_GROUP_PUSH_URL));
    if (reason == NULL &&
        (wanted->numbers[SPEC_GROUP_MODE] != RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE ||
         wanted->numbers[SPEC_GROUP_ORDER] != RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT)) {
        reason = "mode: a push is exclusive, with strict order";
    }
    if (reason == NULL && (!secret_is_valid(wanted, SPEC_GROUP_PUSH_SECRET) ||
                           !secret_is_valid(wanted, SPEC_GROUP_PUSH_OLD_SECRET))) {
        reason = "push.secret: must be " PUSH_SECRET_FORM;
    }
    if (reason == NULL) {
        reason = push_headers_problem(span_of(spec_text(wanted, SPEC_GROUP_PUSH_HEADERS)));
    }
    buf_append_text(problem, or_empty(reason));
    return reason != NULL ? ERR_BAD_CONFIG : 0;
}

bool spec_push_has_headers(const struct spec *self)
{
    return self->kind == SPEC_GROUP && self->numbers[SPEC_GROUP_PUSH_HEADERS] != 0;
}

bool spec_push_leaks_headers(const struct spec *current, const struct spec *wanted, uint64_t locked)
{
    uint64_t changed = wanted->given & ~locked;
    return spec_push_has_headers(current) && (changed & SPEC_BIT(SPEC_GROUP_PUSH_HEADERS)) == 0 &&
           (changed & SPEC_BIT(SPEC_GROUP_PUSH_URL)) != 0 &&
           spec_field_differs(current, wanted, SPEC_GROUP_PUSH_URL);
}

void spec_push_merged(struct spec *self, const struct spec *before, const struct spec *wanted)
{
    if (!spec_is_push(self)) {
        if (spec_is_push(wanted)) { /* its URL is locked: it stays an ordinary group */
            spec_merge(self, before, TARGET | MAKER | SECRETS);
        }
        return;
    }
    spec_merge(self, wanted, spec_is_push(wanted) ? MAKER : 0);
    if (spec_field_differs(self, before, SPEC_GROUP_PUSH_SECRET) &&
        !spec_is_given(wanted, SPEC_GROUP_PUSH_OLD_SECRET)) {
        spec_set_text(self, SPEC_GROUP_PUSH_OLD_SECRET, spec_text(before, SPEC_GROUP_PUSH_SECRET));
    }
}

uint64_t spec_push_of_site(const struct spec *current, const struct spec *wanted)
{
    return spec_is_push(current) && !spec_field_differs(current, wanted, SPEC_GROUP_PUSH_URL)
               ? SECRETS | MAKER
               : 0;
}

void spec_push_move_secrets(Railgun__CatalogGroup *message)
{
    Railgun__PushSpec *push = message->spec->push;
    if (push != NULL) {
        message->push_secret = push->secret;
        message->push_old_secret = push->old_secret;
        message->push_headers =
            push->headers != NULL && push->headers[0] != '\0' ? push->headers : NULL;
        push->headers = NULL;
        push->secret = NULL;
        push->old_secret = NULL;
    }
}

void spec_push_take_secrets(struct spec *self, const Railgun__CatalogGroup *message)
{
    spec_set_text(self, SPEC_GROUP_PUSH_SECRET, message->push_secret);
    spec_set_text(self, SPEC_GROUP_PUSH_OLD_SECRET, message->push_old_secret);
    spec_set_text(self, SPEC_GROUP_PUSH_HEADERS, message->push_headers);
}
