/* aws_file: see the header. Must never print a line of a file: it may have a key. */
#include "common/run/aws_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/run/conf_text.h"
#include "common/store/fs.h"

enum { FILE_SIZE_MAX = 1 << 20 };

struct span aws_variable(const char *name)
{
    return text_trim(span_or_empty(getenv(name)));
}

struct span aws_profile_named(void)
{
    struct span name = aws_variable("AWS_PROFILE");
    return name.size != 0 ? name : aws_variable("AWS_DEFAULT_PROFILE");
}

struct span aws_profile(void)
{
    struct span name = aws_profile_named();
    return name.size != 0 ? name : span_of("default");
}

/* --- the file --- */

int aws_file_load(struct aws_file *self, enum aws_file_kind kind, struct buf *problem)
{
    LOCAL_SECRET(bytes);
    struct span path =
        aws_variable(kind == AWS_CONFIG ? "AWS_CONFIG_FILE" : "AWS_SHARED_CREDENTIALS_FILE");
    if (path.size == 0) {
        path = span_of(kind == AWS_CONFIG ? "~/.aws/config" : "~/.aws/credentials");
    }
    *self = (struct aws_file){.kind = kind};
    if (span_begins_with(path, span_of("~/"))) {
        buf_append(&self->path, aws_variable("HOME"));
        path = span_after(path, 1);
    }
    buf_append(&self->path, path);
    LOCAL_FD(fd, open(buf_text(&self->path), O_RDONLY | O_CLOEXEC));
    int error = fd < 0 ? errno : conf_text_load(fd, FILE_SIZE_MAX, &bytes);
    if (error == 0) {
        self->bad_line = text_decode(buf_span(&bytes), &self->text);
    }
    for (size_t i = 0; i + 1 < self->text.size; i++) {
        if (memcmp(self->text.data + i, "\u00a0", 2) == 0) { /* a no-break space of a web page */
            memset(self->text.data + i, ' ', 2);
        }
    }
    if (error == 0 || error == ENOENT || error == ENOTDIR) {
        return 0;
    }
    buf_printf(problem, "%s cannot be read: %s", buf_text(&self->path), strerror(error));
    return err_from_errno(error);
}

void aws_file_release(struct aws_file *self)
{
    buf_erase(&self->text);
    buf_release(&self->path);
}

/* --- its lines --- */

enum section { SECTION_NONE, SECTION_OTHER, SECTION_WANTED, SECTION_DEFAULTS, SECTIONS };

struct search {
    const struct aws_file *file;
    const struct aws_query *query;
    unsigned line;
    enum section section;
    bool has_section;    /* the wanted one exists */
    struct span setting; /* the name of the last one in this section; empty: none */
    size_t indent;       /* of its line */
    struct aws_value found[SECTIONS];
};

/* In the config file, it is [default], [profile NAME] or [profile "NAME"]. */
static bool is_wanted(const struct search *self, struct span header)
{
    const struct aws_query *query = self->query;
    size_t size = strlen(query->type);
    bool is_profile = strcmp(query->type, "profile") == 0;
    if (self->file->kind == AWS_CREDENTIALS || span_is(header, "default")) {
        return is_profile && span_equal(header, query->section);
    }
    if (header.size <= size || memcmp(header.data, query->type, size) != 0 ||
        (header.data[size] != ' ' && header.data[size] != '\t')) {
        return false;
    }
    struct span name = text_trim(span_after(header, size));
    if (name.size >= 2 && (name.data[0] == '"' || name.data[0] == '\'') &&
        name.data[name.size - 1] == name.data[0]) {
        name = span_make(name.data + 1, name.size - 2);
    }
    return span_equal(name, query->section);
}

/* The functions that take a line return NULL, or what is wrong with it. */
static const char *take_section(struct search *self, struct span line)
{
    if (memchr(line.data, ']', line.size) == NULL) {
        return "the name of the section must end with ]";
    }
    line = span_after(line, 1);
    struct span header = text_trim(str_take(&line, ']'));
    self->section = is_wanted(self, header)      ? SECTION_WANTED
                    : span_is(header, "DEFAULT") ? SECTION_DEFAULTS
                                                 : SECTION_OTHER;
    self->has_section = self->has_section || self->section == SECTION_WANTED;
    self->setting = (struct span){0};
    return NULL;
}

/* Split at the first = or :. The name is empty if the line has none. */
static struct span split(struct span line, struct span *ret_value)
{
    size_t at = min_u64(span_find(line, '='), span_find(line, ':'));
    if (at == line.size) {
        return (struct span){0};
    }
    *ret_value = text_trim(span_after(line, at + 1));
    return text_trim(span_make(line.data, at));
}

static const char *take_value(struct search *self, struct span value)
{
    struct aws_value *found = &self->found[self->section];
    if (self->section != SECTION_OTHER && found->line != 0 && !span_equal(found->text, value)) {
        return "an earlier line gives this setting of the section another value: remove one";
    }
    *found = (struct aws_value){value, self->line};
    return NULL;
}

static const char *take_nested(struct search *self, struct span line)
{
    const struct aws_query *query = self->query;
    struct span value = {0};
    if (self->section == SECTION_OTHER) {
        return NULL;
    }
    if (query->parent == NULL) {
        return str_is_any_case(self->setting, query->name)
                   ? "it is indented, so it continues the value of the line before: remove the "
                     "spaces at its beginning"
                   : NULL;
    }
    return str_is_any_case(self->setting, query->parent) &&
                   str_is_any_case(split(line, &value), query->name)
               ? take_value(self, value)
               : NULL;
}

static const char *take_line(struct search *self, struct span whole)
{
    struct span line = text_trim(whole);
    struct span value = {0};
    if (line.size == 0 || line.data[0] == '#' || line.data[0] == ';') {
        return NULL;
    }
    size_t indent = (size_t) (line.data - whole.data);
    if (self->setting.size != 0 && indent > self->indent) {
        return take_nested(self, line);
    }
    self->indent = indent;
    if (line.data[0] == '[') {
        return take_section(self, line);
    }
    if (self->section == SECTION_NONE) {
        return "the file must begin with a section, such as [default]";
    }
    self->setting = split(line, &value);
    if (self->setting.size == 0) {
        return "write NAME = VALUE, [SECTION] or # COMMENT";
    }
    return self->query->parent == NULL && str_is_any_case(self->setting, self->query->name)
               ? take_value(self, value)
               : NULL;
}

int aws_file_get(struct aws_file *self, const struct aws_query *query, struct aws_value *ret_value,
                 struct buf *problem)
{
    struct search search = {.file = self, .query = query};
    *ret_value = (struct aws_value){0};
    if (self->bad_line != 0) {
        buf_printf(problem, "%s, line %u: " TEXT_NOT_UTF8, buf_text(&self->path), self->bad_line);
        return ERR_BAD_FORMAT;
    }
    for (struct span rest = buf_span(&self->text); rest.size != 0;) {
        search.line++;
        const char *wrong = take_line(&search, str_take(&rest, '\n'));
        if (wrong != NULL) {
            buf_printf(problem, "%s, line %u: %s", buf_text(&self->path), search.line, wrong);
            return ERR_BAD_FORMAT;
        }
    }
    if (search.has_section) {
        bool has_own = search.found[SECTION_WANTED].line != 0;
        *ret_value = search.found[has_own ? SECTION_WANTED : SECTION_DEFAULTS];
    }
    return 0;
}
