/* credentials: see the header. Must never log a key. */
#include "common/run/credentials.h"

#include "common/base/err.h"
#include "common/base/str.h"

/* Ignores spaces and line ends around a value: it may have been copied from a file. */
static int find_in_environment(struct credentials *ret_credentials, struct buf *problem)
{
    struct span access_key = aws_variable("AWS_ACCESS_KEY_ID");
    struct span secret_key = aws_variable("AWS_SECRET_ACCESS_KEY");
    struct span session_token = aws_variable("AWS_SESSION_TOKEN");
    struct credentials *found = ret_credentials;
    session_token = session_token.size != 0 ? session_token : aws_variable("AWS_SECURITY_TOKEN");
    if (access_key.size == 0 && secret_key.size == 0) {
        return ERR_NOT_FOUND;
    }
    if (access_key.size == 0 || secret_key.size == 0) {
        buf_printf(problem, "%s is set, but %s is missing",
                   access_key.size != 0 ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY",
                   access_key.size != 0 ? "AWS_SECRET_ACCESS_KEY" : "AWS_ACCESS_KEY_ID");
        return ERR_BAD_FORMAT;
    }
    if (str_copy(found->access_key, sizeof(found->access_key), access_key) != 0 ||
        str_copy(found->secret_key, sizeof(found->secret_key), secret_key) != 0 ||
        str_copy(found->session_token, sizeof(found->session_token), session_token) != 0) {
        buf_append_text(problem, "an AWS_ variable with credentials is too long");
        return ERR_BAD_FORMAT;
    }
    return 0;
}

/* --- files --- */

static int get(struct aws_file *file, const char *name, struct aws_value *ret_value,
               struct buf *problem)
{
    return aws_file_get(file, &(struct aws_query){"profile", aws_profile(), NULL, name}, ret_value,
                        problem);
}

/* Leaves `out` as it is if the profile lacks the setting. */
static int take(struct aws_file *file, const char *name, char *out, size_t capacity,
                struct buf *problem)
{
    struct aws_value value = {0};
    int error = get(file, name, &value, problem);
    if (error != 0 || value.text.size == 0) {
        return error;
    }
    bool is_long = str_copy(out, capacity, value.text) != 0;
    /* a secret key may have any characters */
    if (is_long || (strcmp(name, "aws_secret_access_key") != 0 && strpbrk(out, " \t\"'") != NULL)) {
        buf_printf(problem, "%s, line %u: %s %s", buf_text(&file->path), value.line, name,
                   is_long ? "is too long"
                           : "has spaces or quotes: write only the value, and comments in lines "
                             "of their own");
        return ERR_BAD_FORMAT;
    }
    return 0;
}

int credentials_read(struct aws_file *file, struct credentials *ret_credentials,
                     struct buf *problem)
{
    struct credentials found = {0};
    const struct {
        const char *name;
        char *out;
        size_t capacity;
    } keys[] = {
        {"aws_access_key_id", found.access_key, sizeof(found.access_key)},
        {"aws_secret_access_key", found.secret_key, sizeof(found.secret_key)},
        {"aws_session_token", found.session_token, sizeof(found.session_token)},
        {"aws_security_token", found.session_token, sizeof(found.session_token)},
    };
    int error = 0;
    for (size_t i = 0; error == 0 && i < sizeof(keys) / sizeof(keys[0]); i++) {
        error = take(file, keys[i].name, keys[i].out, keys[i].capacity, problem);
    }
    bool has_access_key = found.access_key[0] != '\0';
    if (error == 0 && has_access_key != (found.secret_key[0] != '\0')) {
        struct span profile = aws_profile();
        buf_printf(problem, "%s: the profile %.*s has %s, but no %s", buf_text(&file->path),
                   (int) profile.size, (const char *) profile.data, keys[!has_access_key].name,
                   keys[has_access_key].name);
        error = ERR_BAD_FORMAT;
    } else if (error == 0 && has_access_key) {
        *ret_credentials = found;
    } else if (error == 0) {
        error = ERR_NOT_FOUND;
    }
    credentials_clear(&found);
    return error;
}

/* Neither file has keys for the profile. */
static void explain_missing(struct aws_file files[2], struct buf *problem)
{
    static const char *const unsupported[] = {"credential_process", "role_arn", "sso_session",
                                              "sso_start_url"};
    struct span profile = aws_profile();
    if (files[0].text.size == 0 && files[1].text.size == 0) {
        buf_append_text(problem, "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
                                 "or write them to ~/.aws/credentials");
        return;
    }
    buf_printf(problem,
               "no credentials: %s has no valid aws_access_key_id and aws_secret_access_key in "
               "[%.*s]; set AWS_PROFILE for another section",
               buf_text(&files[0].path), (int) profile.size, (const char *) profile.data);
    for (size_t i = 0; i < 2 * sizeof(unsupported) / sizeof(unsupported[0]); i++) {
        struct aws_value value = {0};
        LOCAL_BUF(ignored);
        int error = get(&files[i % 2], unsupported[i / 2], &value, &ignored);
        if (error != 0 || value.line != 0) { /* only its value can be wrong by now */
            buf_printf(problem,
                       ". %s is not supported: set the variables that `aws configure "
                       "export-credentials --format env` prints",
                       unsupported[i / 2]);
            return;
        }
    }
}

int credentials_find(struct credentials *ret_credentials, struct buf *problem)
{
    struct aws_file files[2] = {0};
    *ret_credentials = (struct credentials){0};
    int error = find_in_environment(ret_credentials, problem);
    for (size_t i = 0; error == ERR_NOT_FOUND && i < 2; i++) {
        error = aws_file_load(&files[i], i == 0 ? AWS_CREDENTIALS : AWS_CONFIG, problem);
        error = error == 0 ? credentials_read(&files[i], ret_credentials, problem) : error;
    }
    if (error == ERR_NOT_FOUND) {
        explain_missing(files, problem);
    }
    aws_file_release(&files[0]);
    aws_file_release(&files[1]);
    /* If the environment names a profile, do not look for other credentials. */
    return error == ERR_NOT_FOUND && aws_profile_named().size != 0 ? ERR_BAD_FORMAT : error;
}

bool credentials_equal(const struct credentials *a, const struct credentials *b)
{
    return strcmp(a->access_key, b->access_key) == 0 && strcmp(a->secret_key, b->secret_key) == 0 &&
           strcmp(a->session_token, b->session_token) == 0;
}

void credentials_clear(struct credentials *self)
{
    explicit_bzero(self, sizeof(*self));
}
