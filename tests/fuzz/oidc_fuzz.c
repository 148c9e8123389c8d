/* oidc_fuzz: the first line is a key set and a discovery document, the second a message of
 * OAUTHBEARER. The next three are the parts of another token before their encoding. A token is
 * never accepted without a key, a subject and an end. Nothing is fetched. */
#include <cjose/cjose.h>

#include "common/base/invariant.h"
#include "common/base/str.h"

#include "frontd/login/bearer.h"
#include "frontd/login/discovery.h"
#include "frontd/login/jwt.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct oidc_settings settings = {.issuer = (char[]){"https://login.example"},
                                              .audience = (char[]){"a, streams"},
                                              .subject_claim = (char[]){"sub"}};

static void check_token(struct span token, const struct jwt_keys *keys)
{
    const struct jwt_question question = {token, keys, &settings, .now_us = 1000000};
    struct jwt_answer answer = {0};
    int result = jwt_check(&question, &answer);
    INVARIANT((result == 0) == (answer.problem == NULL));
    if (result == 0) {
        INVARIANT(jwt_keys_count(keys) != 0);
        INVARIANT(answer.subject.size != 0);
        INVARIANT(answer.expires_us >= question.now_us);
    }
    buf_release(&answer.subject);
}

static void check_document(struct span document)
{
    LOCAL_BUF(url);
    LOCAL_BUF(problem);
    bool is_valid = discovery_read(settings.issuer, document, &url, &problem);
    INVARIANT(is_valid == (problem.size == 0));
    INVARIANT(is_valid == (strncasecmp(buf_text(&url), "https:", 6) == 0));
}

static void put_part(struct buf *token, struct span part, const char *end)
{
    char *text = NULL;
    size_t size = 0;
    if (cjose_base64url_encode(part.data, part.size, &text, &size, NULL)) {
        buf_printf(token, "%.*s%s", (int) size, text, end);
        cjose_get_dealloc()(text);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(acts_as);
    LOCAL_BUF(token);
    struct span rest = span_make(data, size);
    struct span json = str_take(&rest, '\n');
    struct jwt_keys *keys = jwt_keys_new(json);
    check_document(json);
    check_token(bearer_read(str_take(&rest, '\n'), &acts_as), keys);
    put_part(&token, str_take(&rest, '\n'), ".");
    put_part(&token, str_take(&rest, '\n'), ".");
    put_part(&token, rest, "");
    check_token(buf_span(&token), keys);
    jwt_keys_destroy(&keys);
    return 0;
}
