/* conf: a daemon's settings from defaults, file, environment and command line, through one table.
 * Owns the strings in the values. Reports every problem of a source, with line and remedy, before
 * it gives up. */
#include "common/run/conf.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/conf_text.h"
#include "common/run/log.h"
#include "common/store/fs.h"

enum { CONF_FILE_MAX = 1024 * 1024, CONF_PATH_MAX = 256, CONF_DEPTH_MAX = 8, CONF_SHOWN = 80 };

extern char **environ;

/* One source being read. */
struct conf_reader {
    const struct conf_table *table;
    void *values;
    struct buf *problem;
    const char *origin; /* "/etc/railgun/logd.conf", "environment" */
    const char *path;   /* path of the configuration file; NULL: none */
    unsigned problems;
};

static void *conf_at(void *values, const struct conf_key *key)
{
    return (char *) values + key->offset;
}

static const void *conf_at_const(const void *values, const struct conf_key *key)
{
    return (const char *) values + key->offset;
}

static const struct conf_key *conf_find(const struct conf_table *table, struct span name)
{
    for (size_t i = 0; i < table->count; i++) {
        if (span_is(name, table->keys[i].name)) {
            return &table->keys[i];
        }
    }
    return NULL;
}

/* --- problems --- */

/* Begin the line that reports a problem: write where the value was set. The caller appends the
 * rest, without a line end. */
static struct buf *conf_problem(struct conf_reader *reader, unsigned line, const char *name)
{
    if (reader->problem->size != 0) {
        buf_append_byte(reader->problem, '\n');
    }
    reader->problems++;
    buf_append_text(reader->problem, reader->origin);
    if (line != 0) {
        buf_printf(reader->problem, ":%u", line);
    }
    if (name != NULL) {
        buf_printf(reader->problem, ": %s", STR_ESCAPE(CONF_SHOWN, span_of(name)));
    }
    buf_append_text(reader->problem, ": ");
    return reader->problem;
}

static void conf_problem_type(struct conf_reader *reader, unsigned line, const struct conf_key *key)
{
    static const char *const forms[] = {
        [CONF_STRING] = "a text",
        [CONF_NUMBER] = "a number",
        [CONF_SIZE] = "a size: bytes, or \"64k\", \"8M\", \"2G\"",
        [CONF_DURATION] = "a duration: milliseconds, or \"250ms\", \"5s\", \"10m\", \"1h\"",
        [CONF_BOOL] = "true or false",
    };
    buf_printf(conf_problem(reader, line, key->name), "must be %s", forms[key->type]);
}

/* The number of letters that differ, counted up to 3: enough to tell a typo from another word. */
static unsigned conf_distance(const char *a, const char *b)
{
    unsigned row[CONF_PATH_MAX];
    size_t width = strlen(b);
    if (width + 1 >= CONF_PATH_MAX) {
        return 3;
    }
    for (size_t j = 0; j <= width; j++) {
        row[j] = (unsigned) j;
    }
    for (size_t i = 1; a[i - 1] != '\0'; i++) {
        unsigned diagonal = row[0];
        row[0] = (unsigned) i;
        for (size_t j = 1; j <= width; j++) {
            unsigned change = diagonal + (tolower((unsigned char) a[i - 1]) == b[j - 1] ? 0 : 1);
            unsigned shift = (row[j] < row[j - 1] ? row[j] : row[j - 1]) + 1;
            diagonal = row[j];
            row[j] = change < shift ? change : shift;
        }
    }
    return row[width];
}

static void conf_problem_unknown(struct conf_reader *reader, unsigned line, const char *name)
{
    const struct conf_key *nearest = NULL;
    unsigned best = 3;
    for (size_t i = 0; i < reader->table->count; i++) {
        unsigned distance = conf_distance(name, reader->table->keys[i].name);
        if (distance < best) {
            best = distance;
            nearest = &reader->table->keys[i];
        }
    }
    buf_append_text(conf_problem(reader, line, name), "unknown key");
    if (nearest != NULL) {
        buf_printf(reader->problem, "; did you mean %s?", nearest->name);
    } else {
        buf_printf(reader->problem, "; `%s --print-config` lists all keys", reader->table->daemon);
    }
}

/* --- taking values --- */

static void conf_take_number(struct conf_reader *reader, unsigned line, const struct conf_key *key,
                             uint64_t value)
{
    if (value < key->min || value > key->max) {
        buf_printf(conf_problem(reader, line, key->name),
                   "%" PRIu64 " is out of limits: %" PRIu64 " to %" PRIu64, value, key->min,
                   key->max);
        if (key->type == CONF_SIZE) {
            buf_append_text(reader->problem, " bytes");
        } else if (key->type == CONF_DURATION) {
            buf_append_text(reader->problem, " milliseconds");
        }
        return;
    }
    *(uint64_t *) conf_at(reader->values, key) = value;
}

/* The folder above the one that contains the file. It is found from the text of the path, because
 * the file's folder may be a symbolic link. Owned by the caller. Returns NULL with errno set on an
 * error. */
static char *conf_node_dir(const char *path)
{
    const char *slash = strrchr(path, '/');
    int size = slash != NULL ? (int) (slash - path) : 0; /* length of the folder's path */
    int begin = size;                                    /* where the folder's own name begins */
    while (begin > 0 && path[begin - 1] != '/') {
        begin--;
    }
    struct span name = span_make(path + begin, (size_t) (size - begin));
    LOCAL_BUF(above);
    if (name.size == 0 || span_is(name, ".") || span_is(name, "..")) {
        buf_printf(&above, "%.*s/..", size != 0 ? size : 1, size != 0 ? path : ".");
    } else {
        buf_printf(&above, "%.*s", begin != 0 ? begin : 1, begin != 0 ? path : ".");
    }
    return realpath(buf_text(&above), NULL);
}

/* Replace $NODE_DIR at the start of a path, so that a node can be copied or moved as a whole.
 * Returns 0 or an errno. */
static int conf_expand(const struct conf_reader *reader, const char *text, struct buf *out)
{
    static const char mark[] = "$NODE_DIR/";
    size_t size = strlen(mark) - 1;
    if (reader->path == NULL || strncmp(text, mark, size + 1) != 0) {
        buf_append_text(out, text);
        return 0;
    }
    char *folder = conf_node_dir(reader->path);
    if (folder == NULL) {
        return errno;
    }
    buf_printf(out, "%s%s", folder, text + size);
    mem_free(folder);
    return 0;
}

static void conf_take_string(struct conf_reader *reader, unsigned line, const struct conf_key *key,
                             const char *text)
{
    LOCAL_BUF(expanded);
    enum log_level level; /* used to check log.level, a key of every daemon */
    int error = conf_expand(reader, text, &expanded);
    if (error != 0) {
        buf_printf(conf_problem(reader, line, key->name), "the folder of this file: %s",
                   strerror(error));
    } else if (expanded.size < key->min || expanded.size > key->max) {
        buf_printf(conf_problem(reader, line, key->name),
                   "%zu characters are out of limits: %" PRIu64 " to %" PRIu64, expanded.size,
                   key->min, key->max);
    } else if (strcmp(key->name, "log_level") == 0 && log_level_parse(text, &level) < 0) {
        buf_append_text(conf_problem(reader, line, key->name),
                        "must be debug, info, warn or error");
    } else {
        char **string = conf_at(reader->values, key);
        mem_free(*string);
        *string = mem_strdup(buf_text(&expanded));
    }
}

/* Is the text a number that is too large for uint64_t? */
static bool conf_is_huge(const char *text)
{
    return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

/* Store a value that is given as text, whatever its type is. */
static void conf_take_text(struct conf_reader *reader, unsigned line, const struct conf_key *key,
                           const char *text)
{
    uint64_t value = 0;
    int rc = 0;
    switch (key->type) {
    case CONF_STRING:
        conf_take_string(reader, line, key, text);
        return;
    case CONF_BOOL:
        if (str_to_bool(span_of(text), conf_at(reader->values, key)) < 0) {
            conf_problem_type(reader, line, key);
        }
        return;
    case CONF_NUMBER:
        rc = str_to_u64(span_of(text), &value);
        break;
    case CONF_SIZE:
        rc = str_to_size(span_of(text), &value);
        break;
    case CONF_DURATION:
        rc = str_to_duration_ms(span_of(text), &value);
        break;
    }
    if (rc == 0) {
        conf_take_number(reader, line, key, value);
    } else if (text[0] == '-') {
        buf_append_text(conf_problem(reader, line, key->name), "must not be negative");
    } else if (conf_is_huge(text)) {
        buf_printf(conf_problem(reader, line, key->name),
                   "%.40s is out of limits: %" PRIu64 " to %" PRIu64, text, key->min, key->max);
    } else {
        conf_problem_type(reader, line, key);
    }
}

void conf_defaults(const struct conf_table *table, void *values)
{
    LOCAL_BUF(problem);
    struct conf_reader reader = {table, values, &problem, "default", NULL, 0};

    memset(values, 0, table->size);
    for (size_t i = 0; i < table->count; i++) {
        conf_take_text(&reader, 0, &table->keys[i], table->keys[i].text);
    }
    INVARIANT(reader.problems == 0); /* cannot fail: the defaults are valid */
}

void conf_release(const struct conf_table *table, void *values)
{
    for (size_t i = 0; i < table->count; i++) {
        if (table->keys[i].type == CONF_STRING) {
            char **string = conf_at(values, &table->keys[i]);
            MEM_FREE(*string);
        }
    }
}

/* --- files --- */

/* Does any key lie in the group with this path? */
static bool conf_is_group(const struct conf_table *table, const char *path)
{
    size_t size = strlen(path);
    for (size_t i = 0; i < table->count; i++) {
        if (strncmp(table->keys[i].name, path, size) == 0 && table->keys[i].name[size] == '.') {
            return true;
        }
    }
    return false;
}

static void conf_take_group(struct conf_reader *reader, const config_setting_t *group,
                            const char *path, unsigned depth)
{
    for (int i = 0; i < config_setting_length(group); i++) {
        const config_setting_t *setting = config_setting_get_elem(group, (unsigned) i);
        unsigned line = config_setting_source_line(setting);
        char name[CONF_PATH_MAX];
        int size = snprintf(name, sizeof(name), "%s%s%s", path, path[0] != '\0' ? "." : "",
                            config_setting_name(setting));
        bool cut = size < 0 || (size_t) size >= sizeof(name);
        const struct conf_key *key = cut ? NULL : conf_find(reader->table, span_of(name));
        if (key != NULL && config_setting_type(setting) == CONFIG_TYPE_STRING) {
            conf_take_text(reader, line, key, config_setting_get_string(setting));
        } else if (key != NULL) { /* the key exists, but the value is a group or a list */
            conf_problem_type(reader, line, key);
        } else if (config_setting_is_group(setting) && depth < CONF_DEPTH_MAX && !cut &&
                   conf_is_group(reader->table, name)) {
            conf_take_group(reader, setting, name, depth + 1);
        } else {
            conf_problem_unknown(reader, line, name);
        }
    }
}

static int conf_read(struct conf_reader *reader, struct span text)
{
    config_t config;
    unsigned line = 0;
    LOCAL_BUF(reason);

    if (conf_text_parse(text, &config, &line, &reason) < 0) {
        buf_append(conf_problem(reader, line, NULL), buf_span(&reason));
    } else {
        conf_take_group(reader, config_root_setting(&config), "", 0);
        config_destroy(&config);
    }
    return reader->problems == 0 ? 0 : ERR_BAD_CONFIG;
}

int conf_read_text(const struct conf_table *table, const char *text, void *values,
                   struct buf *problem)
{
    struct conf_reader reader = {table, values, problem, "configuration", NULL, 0};
    return conf_read(&reader, span_of(text));
}

int conf_read_file(const struct conf_table *table, const char *path, void *values,
                   struct buf *problem)
{
    struct conf_reader reader = {table, values, problem, path, path, 0};
    LOCAL_BUF(text);
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC));
    int error = fd < 0 ? errno : conf_text_load(fd, CONF_FILE_MAX, &text);
    if (error != 0) {
        buf_append_text(conf_problem(&reader, 0, NULL), strerror(error));
        return error == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    }
    return conf_read(&reader, buf_span(&text));
}

/* --- environment and command line --- */

/* Write the name of a key's variable, such as RAILGUN_FRONTD_LISTEN_PORT. */
static void conf_variable_name(const struct conf_table *table, const char *key, char *out,
                               size_t capacity)
{
    (void) snprintf(out, capacity, "RAILGUN_%s%s%s", table->daemon, key[0] != '\0' ? "_" : "", key);
    for (char *at = out; *at != '\0'; at++) {
        *at = *at == '.' ? '_' : (char) toupper((unsigned char) *at);
    }
}

/* Is this a variable that Kubernetes sets in all containers for a service? Examples for a service
 * railgun-frontd: RAILGUN_FRONTD_SERVICE_HOST=10.0.0.1, RAILGUN_FRONTD_PORT=tcp://10.0.0.1:7470. */
static bool conf_is_of_service(const char *variable, const char *equals)
{
    static const char *const marks[] = {"_SERVICE_HOST=", "_SERVICE_PORT", "_PORT_",
                                        "_PORT=tcp:", "_PORT=udp:"};
    bool is_found = false;
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        const char *found = strstr(variable, marks[i]);
        is_found = is_found || (found != NULL && found < equals);
    }
    return is_found;
}

int conf_read_environment(const struct conf_table *table, void *values, struct buf *problem)
{
    struct conf_reader reader = {table, values, problem, "environment", NULL, 0};
    char prefix[CONF_PATH_MAX];

    conf_variable_name(table, "", prefix, sizeof(prefix));
    size_t prefix_size = strlen(prefix);
    for (char **variable = environ; *variable != NULL; variable++) {
        const char *equals = strchr(*variable, '=');
        if (equals == NULL || strncmp(*variable, prefix, prefix_size) != 0 ||
            (*variable)[prefix_size] != '_') {
            continue;
        }
        char name[CONF_PATH_MAX];
        const struct conf_key *found = NULL;
        for (size_t i = 0; i < table->count && found == NULL; i++) {
            conf_variable_name(table, table->keys[i].name, name, sizeof(name));
            if (span_is(span_make(*variable, (size_t) (equals - *variable)), name)) {
                found = &table->keys[i];
            }
        }
        if (found != NULL) {
            conf_take_text(&reader, 0, found, equals + 1);
        } else if (!conf_is_of_service(*variable, equals)) {
            (void) snprintf(name, sizeof(name), "%.*s", (int) (equals - *variable), *variable);
            conf_problem_unknown(&reader, 0, name);
        }
    }
    return reader.problems == 0 ? 0 : ERR_BAD_CONFIG;
}

int conf_set(const struct conf_table *table, const char *assignment, void *values,
             struct buf *problem)
{
    struct conf_reader reader = {table, values, problem, "--set", NULL, 0};
    const char *equals = strchr(assignment, '=');

    if (equals == NULL) {
        buf_append_text(conf_problem(&reader, 0, assignment), "must be key=value");
        return ERR_BAD_CONFIG;
    }
    const char *name = STR_FORMAT(CONF_PATH_MAX, "%.*s", (int) (equals - assignment), assignment);
    const struct conf_key *key = conf_find(table, span_of(name));
    if (key == NULL) {
        conf_problem_unknown(&reader, 0, name);
    } else {
        conf_take_text(&reader, 0, key, equals + 1);
    }
    return reader.problems == 0 ? 0 : ERR_BAD_CONFIG;
}

void conf_put_source(const struct conf_table *table, const char *path, const char *key,
                     struct buf *out)
{
    char variable[CONF_PATH_MAX];
    conf_variable_name(table, key, variable, sizeof(variable));
    if (getenv(variable) != NULL) {
        buf_append_text(out, "environment: ");
        return;
    }
    if (path == NULL) {
        return;
    }
    LOCAL_BUF(text);
    LOCAL_BUF(reason);
    config_t config;
    unsigned line = 0;
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC));
    if (fd >= 0 && conf_text_load(fd, CONF_FILE_MAX, &text) == 0 &&
        conf_text_parse(buf_span(&text), &config, &line, &reason) == 0) {
        const config_setting_t *found = config_lookup(&config, key);
        line = found != NULL ? config_setting_source_line(found) : 0;
        config_destroy(&config);
    }
    buf_append_text(out, path);
    if (line != 0) {
        buf_printf(out, ":%u", line);
    }
    buf_append_text(out, ": ");
}

/* --- reload --- */

/* The size of a value that is no string. */
static size_t conf_size_of(const struct conf_key *key)
{
    return key->type == CONF_BOOL ? sizeof(bool) : sizeof(uint64_t);
}

static bool conf_is_equal(const struct conf_key *key, const void *a, const void *b)
{
    if (key->type == CONF_STRING) {
        return strcmp(*(char *const *) conf_at_const(a, key),
                      *(char *const *) conf_at_const(b, key)) == 0;
    }
    return memcmp(conf_at_const(a, key), conf_at_const(b, key), conf_size_of(key)) == 0;
}

/* In a URL, a password may come before the @. */
static void conf_format_text(const char *text, struct buf *out)
{
    const char *at = strrchr(text, '@');
    buf_printf(out, "\"%s%s\"", at != NULL ? "..." : "",
               STR_ESCAPE(CONF_SHOWN, span_of(at != NULL ? at : text)));
}

static void conf_format(const struct conf_key *key, const void *values, struct buf *out)
{
    const void *value = conf_at_const(values, key);
    if (key->type == CONF_STRING) {
        conf_format_text(*(char *const *) value, out);
    } else if (key->type == CONF_BOOL) {
        buf_append_text(out, *(const bool *) value ? "true" : "false");
    } else {
        buf_printf(out, "%" PRIu64 "%s", *(const uint64_t *) value,
                   key->type == CONF_DURATION ? "ms" : "");
    }
}

static void conf_take_over(const struct conf_key *key, void *values, const void *fresh)
{
    if (key->type == CONF_STRING) {
        char **string = conf_at(values, key);
        mem_free(*string);
        *string = mem_strdup(*(char *const *) conf_at_const(fresh, key));
    } else {
        memcpy(conf_at(values, key), conf_at_const(fresh, key), conf_size_of(key));
    }
}

unsigned conf_reload(const struct conf_table *table, void *values, const void *fresh,
                     struct buf *report)
{
    unsigned changed = 0;
    for (size_t i = 0; i < table->count; i++) {
        const struct conf_key *key = &table->keys[i];
        if (conf_is_equal(key, values, fresh)) {
            continue;
        }
        buf_printf(report, "%s: ", key->name);
        if (str_ends_with(key->name, "token") || str_ends_with(key->name, "secret")) {
            buf_append_text(report, "a new value"); /* the report is logged */
        } else {
            conf_format(key, values, report);
            buf_append_text(report, " -> ");
            conf_format(key, fresh, report);
        }
        if (key->reloadable) {
            conf_take_over(key, values, fresh);
            changed++;
        } else {
            buf_append_text(report, " (needs a restart)");
        }
        buf_append_byte(report, '\n');
    }
    return changed;
}

/* --- printing --- */

/* A limit as it may be written in the file: 67108864 as "64M", 5000 as "5s". */
static void conf_put_limit(enum conf_type type, uint64_t value, struct buf *out)
{
    static const struct {
        enum conf_type type;
        uint64_t size;
        const char *name;
    } units[] = {{CONF_SIZE, 1 << 30, "G"},   {CONF_SIZE, 1 << 20, "M"},
                 {CONF_SIZE, 1 << 10, "K"},   {CONF_DURATION, 3600000, "h"},
                 {CONF_DURATION, 60000, "m"}, {CONF_DURATION, 1000, "s"},
                 {CONF_DURATION, 1, "ms"}};
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (units[i].type == type && value != 0 && value % units[i].size == 0) {
            buf_printf(out, "%" PRIu64 "%s", value / units[i].size, units[i].name);
            return;
        }
    }
    buf_printf(out, "%" PRIu64, value);
}

/* Print the description of a key, in lines of at most 100 columns, and a line with its limits. */
static void conf_print_comment(const struct conf_key *key, unsigned indent, FILE *out)
{
    const char *help = key->help;
    size_t width = 100 - indent - strlen("# ");
    while (strlen(help) > width) {
        size_t end = width;
        while (help[end] != ' ') {
            end--;
        }
        (void) fprintf(out, "%*s# %.*s\n", (int) indent, "", (int) end, help);
        help += end + 1;
    }
    (void) fprintf(out, "%*s# %s\n", (int) indent, "", help);

    LOCAL_BUF(limits);
    if (key->type != CONF_BOOL) {
        buf_append_text(&limits, " Limits: ");
        conf_put_limit(key->type, key->min, &limits);
        buf_append_text(&limits, " to ");
        conf_put_limit(key->type, key->max, &limits);
        buf_append_text(&limits, key->type == CONF_STRING ? " characters." : ".");
    }
    if (key->reloadable) {
        buf_append_text(&limits, " SIGHUP takes a new value.");
    }
    if (limits.size != 0) {
        (void) fprintf(out, "%*s#%s\n", (int) indent, "", buf_text(&limits));
    }
}

/* libconfig needs an L after integers beyond 32 bits. */
static void conf_print_value(const struct conf_key *key, FILE *out)
{
    uint64_t value = 0;
    bool is_digits = str_to_u64(span_of(key->text), &value) == 0;
    if (key->type == CONF_BOOL) {
        (void) fputs(key->text, out);
    } else if (key->type != CONF_STRING && is_digits) {
        (void) fprintf(out, "%s%s", key->text, value > INT32_MAX ? "L" : "");
    } else {
        (void) fputc('"', out);
        for (const char *at = key->text; *at != '\0'; at++) {
            if (*at == '"' || *at == '\\') {
                (void) fputc('\\', out);
            }
            (void) fputc(*at, out);
        }
        (void) fputc('"', out);
    }
}

/* The length of the groups that both names have in common at the start, including the last dot. */
static size_t conf_shared_groups(const char *a, const char *b)
{
    size_t shared = 0;
    for (size_t i = 0; a[i] != '\0' && a[i] == b[i]; i++) {
        if (a[i] == '.') {
            shared = i + 1;
        }
    }
    return shared;
}

static unsigned conf_print_close(const char *from, size_t shared, unsigned depth, FILE *out)
{
    for (const char *at = from + shared; *at != '\0'; at++) {
        if (*at == '.') {
            depth--;
            (void) fprintf(out, "%*s};\n", (int) (4 * depth), "");
        }
    }
    return depth;
}

void conf_print(const struct conf_table *table, FILE *out)
{
    const char *before = "";
    unsigned depth = 0;

    char prefix[CONF_PATH_MAX];
    conf_variable_name(table, "", prefix, sizeof(prefix));
    (void) fprintf(
        out,
        "# Configuration of %s. Every key with its default; a key may be left out.\n"
        "# Each may also be given as %s_<KEY> in the environment or as --set key=value.\n",
        table->daemon, prefix);
    for (size_t i = 0; i < table->count; i++) {
        const struct conf_key *key = &table->keys[i];
        size_t shared = conf_shared_groups(before, key->name);
        depth = conf_print_close(before, shared, depth, out);
        (void) fputc('\n', out);
        const char *name = key->name + shared;
        for (const char *dot = strchr(name, '.'); dot != NULL; dot = strchr(name, '.')) {
            (void) fprintf(out, "%*s%.*s = {\n", (int) (4 * depth), "", (int) (dot - name), name);
            name = dot + 1;
            depth++;
        }
        conf_print_comment(key, 4 * depth, out);
        (void) fprintf(out, "%*s%s = ", (int) (4 * depth), "", name);
        conf_print_value(key, out);
        (void) fputs(";\n", out);
        before = key->name;
    }
    (void) conf_print_close(before, 0, depth, out);
}
