/* url: see the header. */
#include "client/base/url.h"

#include "common/base/err.h"
#include "common/base/name.h"

static const char scheme[] = "railgun://";
enum { SCHEME_SIZE = sizeof(scheme) - 1 };

bool url_is(struct span text)
{
    return text.size >= SCHEME_SIZE && memcmp(text.data, scheme, SCHEME_SIZE) == 0;
}

/* Move the part before the first `end` from *rest to *ret_part, and drop the `end`. Returns false
 * if there is none: then *ret_part gets the whole text. */
static bool cut(struct span *rest, char end, struct span *ret_part)
{
    size_t size = span_find(*rest, end);
    bool is_found = size < rest->size;
    *ret_part = span_make(rest->data, size);
    *rest = span_after(*rest, size + is_found);
    return is_found;
}

static bool is_plain(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~' || text.data[i] == '%') {
            return false;
        }
    }
    return true;
}

static const char *options_problem(struct span options, struct url *url)
{
    while (options.size != 0) {
        struct span value;
        struct span key;
        (void) cut(&options, '&', &value); /* there is no '&' after the last option */
        if (!cut(&value, '=', &key) || value.size == 0) {
            return "an option has no value";
        }
        if (span_is(key, "ca")) {
            url->ca = value;
        } else if (span_is(key, "namespace")) {
            url->namespace_ = value;
        } else if (span_is(key, "order") && span_is(value, "listed")) {
            url->is_listed = true;
        } else {
            return "an option is unknown: it has ca, namespace and order=listed";
        }
    }
    return url->namespace_.size != 0 ? name_check(url->namespace_) : NULL;
}

static const char *url_problem(struct span text, struct url *url)
{
    struct span rest = span_after(text, SCHEME_SIZE);
    struct span before;
    struct span path;
    if (text.size > URL_SIZE_MAX) {
        return "it is too long";
    }
    if (!is_plain(text)) {
        return "it has a space or another character that needs none";
    }
    (void) cut(&rest, '?', &before); /* options may be missing */
    (void) cut(&before, '/', &path); /* the slash may be missing, too */
    if (before.size != 0) {
        return "nothing may follow the slash but ?";
    }
    if (cut(&path, '@', &url->token)) {
        url->hosts = path;
        if (url->token.size == 0 || memchr(path.data, '@', path.size) != NULL) {
            return "there must be one token before one @";
        }
    } else {
        url->hosts = url->token;
        url->token = (struct span){0};
    }
    return url->hosts.size == 0 ? "the host is missing" : options_problem(rest, url);
}

int url_parse(struct span text, struct url *ret_url, const char **ret_problem)
{
    struct url url = {.token = {0}};
    *ret_problem = url_is(text) ? url_problem(text, &url) : "it does not begin with railgun://";
    if (*ret_problem != NULL) {
        return ERR_USAGE;
    }
    *ret_url = url;
    return 0;
}
