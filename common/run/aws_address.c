/* aws_address: see the header. Does not check the values: tierd does, as for those that are
 * typed. */
#include "common/run/aws_address.h"

#include <ctype.h>

#include "common/base/str.h"
#include "common/run/aws_file.h"

struct completing {
    struct aws_file files[2]; /* the first one that has a setting counts */
    bool are_loaded;
    struct buf *out;
    struct buf *sources;
    struct buf *problem;
    int error;
};

struct found {
    struct span text; /* empty: nothing */
    const char *source;
};

static bool has_option(struct buf *address, const char *name)
{
    struct span rest = buf_span(address);
    (void) str_take(&rest, '?'); /* bucket and prefix */
    while (rest.size != 0) {
        struct span option = str_take(&rest, '&');
        if (span_is(str_take(&option, '='), name)) {
            return true;
        }
    }
    return false;
}

/* The functions that look do nothing if something was found before. */
static void look_at_variable(struct found *found, const char *name)
{
    if (found->text.size == 0) {
        *found = (struct found){aws_variable(name), name};
    }
}

static void look_in_files(struct completing *self, struct found *found,
                          const struct aws_query *query)
{
    if (found->text.size == 0 && !self->are_loaded) {
        self->are_loaded = true;
        /* The tools of AWS also pass over a file that they cannot read, such as another user's. */
        LOCAL_BUF(ignored);
        (void) aws_file_load(&self->files[0], AWS_CREDENTIALS, &ignored);
        (void) aws_file_load(&self->files[1], AWS_CONFIG, &ignored);
    }
    for (size_t i = 0; i < 2 && self->error == 0 && found->text.size == 0; i++) {
        struct aws_value value = {0};
        self->error = aws_file_get(&self->files[i], query, &value, self->problem);
        *found = (struct found){value.text, buf_text(&self->files[i].path)};
    }
}

static void look_in_profile(struct completing *self, struct found *found, const char *parent,
                            const char *name)
{
    look_in_files(self, found, &(struct aws_query){"profile", aws_profile(), parent, name});
}

static void add_option(struct completing *self, const char *name, const struct found *found)
{
    if (found->text.size == 0) {
        return;
    }
    buf_printf(self->out, "%c%s=", strchr(buf_text(self->out), '?') != NULL ? '&' : '?', name);
    for (size_t i = 0; i < found->text.size; i++) {
        uint8_t byte = found->text.data[i];
        if (byte != 0 && byte < 0x80 && (isalnum(byte) || strchr("-._:/[]", byte) != NULL)) {
            buf_append_byte(self->out, byte);
        } else {
            buf_printf(self->out, "%%%02X", byte);
        }
    }
    buf_printf(self->sources, "%s%s from %s", self->sources->size != 0 ? ", " : "", name,
               found->source);
}

static void add_endpoint(struct completing *self)
{
    struct found found = {0};
    struct found ignores = {0};
    struct found services = {0};
    look_at_variable(&ignores, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
    look_in_profile(self, &ignores, NULL, "ignore_configured_endpoint_urls");
    if (str_is_any_case(ignores.text, "true")) {
        return;
    }
    look_at_variable(&found, "AWS_ENDPOINT_URL_S3");
    look_at_variable(&found, "AWS_ENDPOINT_URL");
    look_in_profile(self, &services, NULL, "services");
    if (services.text.size != 0) {
        look_in_files(self, &found,
                      &(struct aws_query){"services", services.text, "s3", "endpoint_url"});
    }
    look_in_profile(self, &found, NULL, "endpoint_url");
    look_in_profile(self, &found, "s3", "endpoint_url"); /* as some providers describe it */
    add_option(self, "endpoint", &found);
}

int aws_address_complete(const char *address, bool reads_files, struct buf *out,
                         struct buf *sources, struct buf *problem)
{
    struct completing self = {
        .are_loaded = !reads_files, .out = out, .sources = sources, .problem = problem};
    struct found region = {0};
    struct found style = {0};
    buf_append_text(out, address);
    bool names_endpoint = has_option(out, "endpoint");
    if (!names_endpoint) {
        add_endpoint(&self);
    }
    if (!has_option(out, "region")) {
        look_at_variable(&region, "AWS_REGION");
        look_at_variable(&region, "AWS_DEFAULT_REGION");
        look_in_profile(&self, &region, NULL, "region");
        add_option(&self, "region", &region);
    }
    /* The style of the profile is for its own endpoint; the one in the address may not have it. */
    if (!names_endpoint && has_option(out, "endpoint") && !has_option(out, "addressing")) {
        look_in_profile(&self, &style, "s3", "addressing_style");
    }
    if (span_is(style.text, "virtual")) {
        add_option(&self, "addressing", &style);
    }
    aws_file_release(&self.files[0]);
    aws_file_release(&self.files[1]);
    return self.error;
}
