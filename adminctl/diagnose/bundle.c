/* bundle: see the header. */
#include "adminctl/diagnose/bundle.h"

#include <libconfig.h>

#include "adminctl/backup/archive.h"
#include "common/run/conf_text.h"

/* join tokens begin with this text: common/daemon/invitation.c */
static const char token_prefix[] = "rgj1.";
static const char removed[] = "(removed)";

/* --- files --- */

static void append_without_tokens(struct buf *out, struct span text)
{
    static const char token_bytes[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    const size_t prefix = strlen(token_prefix);
    while (text.size > 0) {
        const uint8_t *found = memmem(text.data, text.size, token_prefix, prefix);
        size_t before = found != NULL ? (size_t) (found - text.data) + prefix : text.size;
        buf_append(out, span_make(text.data, before));
        text = span_make(text.data + before, text.size - before);
        if (found != NULL) {
            buf_append_text(out, removed);
        }
        while (text.size > 0 && text.data[0] != 0 && strchr(token_bytes, text.data[0]) != NULL &&
               found != NULL) {
            text = span_make(text.data + 1, text.size - 1);
        }
    }
}

void bundle_add(struct buf *tar, const char *name, struct span content, uint64_t time_s)
{
    LOCAL_BUF(clean);
    append_without_tokens(&clean, content);
    archive_append(tar, name, buf_span(&clean), time_s);
}

/* --- settings --- */

static bool is_secret(const char *name)
{
    static const char *const words[] = {"secret", "password", "token", "key"};
    for (size_t i = 0; name != NULL && i < sizeof(words) / sizeof(words[0]); i++) {
        if (strcasestr(name, words[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* Append the setting and everything in it. conf_text_parse returns all values as strings. */
static void append_setting(const config_setting_t *setting, const char *path, bool is_hidden,
                           struct buf *out)
{
    const char *value = config_setting_get_string(setting);
    if (value != NULL) {
        buf_printf(out, "%s = \"%s\"\n", path, is_hidden ? removed : value);
    }
    for (int i = 0; i < config_setting_length(setting); i++) {
        const config_setting_t *part = config_setting_get_elem(setting, (unsigned) i);
        const char *name = config_setting_name(part);
        LOCAL_BUF(part_path);
        buf_printf(&part_path, "%s%s%s", path, path[0] != '\0' ? "." : "",
                   name != NULL ? name : "");
        append_setting(part, buf_text(&part_path), is_hidden || is_secret(name), out);
    }
}

void bundle_settings(struct span text, struct buf *out)
{
    config_t config;
    unsigned line = 0;
    LOCAL_BUF(problem); /* not added to the archive: it may contain a secret value */
    if (conf_text_parse(text, &config, &line, &problem) == 0) {
        append_setting(config_root_setting(&config), "", false, out);
        config_destroy(&config);
    } else {
        buf_printf(out, "not readable: there is a mistake in line %u\n", line);
    }
}
