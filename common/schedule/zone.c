/* zone: see the header. Only this file uses GLib. GLib never gets a name as it was typed, because
 * it would also take paths, and rules such as "UTC+2", which means two hours west. */
#include "common/schedule/zone.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <glib.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"

#define SYSTEM_FOLDER "/usr/share/zoneinfo"

enum {
    NAME_SIZE = 64,
    LINE_SIZE = 32,
    NEAR_S = 86400, /* more than any offset, and less than half the time between two changes */
};

struct zone {
    GTimeZone *rules;
    char name[NAME_SIZE];
};

static struct {
    pthread_mutex_t lock;
    struct hash *zones;    /* by name */
    char folder[PATH_MAX]; /* empty until tzdata is found */
    char version[LINE_SIZE];
} data = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Does the file begin with this text? `line` gets the beginning of its first line. */
static bool file_begins_with(const char *path, const char *start, char line[LINE_SIZE])
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    bool begins = fgets(line, LINE_SIZE, file) != NULL && strncmp(line, start, strlen(start)) == 0;
    (void) fclose(file); /* it was only read */
    return begins;
}

/* Use this folder if it has zones, and they are newer than those found so far. */
static void folder_offer(const char *folder)
{
    static const char label[] = "# version ";
    char line[LINE_SIZE];
    char version[LINE_SIZE] = "";
    if (folder[0] != '/' || access(STR_FORMAT(PATH_MAX, "%s/Europe", folder), X_OK) != 0) {
        return;
    }
    if (file_begins_with(STR_FORMAT(PATH_MAX, "%s/tzdata.zi", folder), label, line)) {
        struct span rest = span_of(line + strlen(label));
        str_escape(str_take(&rest, '\n'), version, sizeof(version));
    }
    if ((data.folder[0] == '\0' || strcmp(version, data.version) > 0) &&
        str_copy(data.folder, sizeof(data.folder), span_of(folder)) == 0) {
        memcpy(data.version, version, sizeof(version));
    }
}

/* The archive and the wheel carry a copy of the zones. It counts if the system's are older. */
static bool folder_find(void)
{
    if (data.folder[0] != '\0') {
        return true;
    }
    const char *given = or_empty(getenv("TZDIR"));
    char program[PATH_MAX] = "";
    const char *end =
        readlink("/proc/self/exe", program, sizeof(program) - 1) > 0 ? strrchr(program, '/') : NULL;
    folder_offer(given[0] != '\0' ? given : SYSTEM_FOLDER);
    if (given[0] == '\0' && end != NULL) {
        folder_offer(
            STR_FORMAT(PATH_MAX, "%.*s/../share/zoneinfo", (int) (end - program), program));
    }
    return data.folder[0] != '\0';
}

/* Each part of a zone's name begins with a capital. That leaves out other folders, "localtime",
 * which differs between nodes, and the zones with leap seconds. */
static bool is_name(struct span name)
{
    for (size_t i = 0; i < name.size; i++) {
        uint8_t byte = name.data[i];
        bool is_first = i == 0 || name.data[i - 1] == '/';
        if (is_first ? !g_ascii_isupper(byte)
                     : !g_ascii_isalnum(byte) && (byte == 0 || strchr("/_+-", byte) == NULL)) {
            return false;
        }
    }
    return name.size < NAME_SIZE;
}

/* Ireland's rule has summer as its standard time, which GLib 2.74 misreads. */
static bool has_irish_rule(const char *path)
{
    static const char rule[] = "\nIST-1GMT0,M10.5.0,M3.5.0/1\n";
    char *bytes = NULL;
    gsize size = 0;
    bool has = g_file_get_contents(path, &bytes, &size, NULL) &&
               memmem(bytes, size, rule, strlen(rule)) != NULL;
    g_free(bytes);
    return has;
}

static GTimeZone *rules_read(struct span name)
{
    char line[LINE_SIZE];
    const char *path =
        STR_FORMAT(PATH_MAX, "%s/%.*s", data.folder, (int) name.size, (const char *) name.data);
    if (!file_begins_with(path, "TZif", line)) {
        return NULL;
    }
    /* This gives the same times from 1996 on. */
    return g_time_zone_new_identifier(has_irish_rule(path) ? "GMT0IST,M3.5.0/1,M10.5.0" : path);
}

/* Debian 13 has no files for former names, but its index has "L Asia/Kolkata Asia/Calcutta". */
static GTimeZone *rules_read_linked(struct span name)
{
    char *index = NULL;
    GTimeZone *rules = NULL;
    if (!g_file_get_contents(STR_FORMAT(PATH_MAX, "%s/tzdata.zi", data.folder), &index, NULL,
                             NULL)) {
        return NULL;
    }
    for (struct span rest = span_or_empty(strstr(index, "\nL "));
         rest.size != 0 && rules == NULL;) {
        struct span line = str_take(&rest, '\n');
        bool is_link = span_is(str_take(&line, ' '), "L");
        struct span target = str_take(&line, ' ');
        rules = is_link && span_equal(line, name) ? rules_read(target) : NULL;
    }
    g_free(index);
    return rules;
}

static const struct zone *zone_load(struct span name)
{
    data.zones = data.zones != NULL ? data.zones : hash_new();
    const struct zone *known = hash_get(data.zones, name);
    if (known != NULL) {
        return known;
    }
    GTimeZone *rules = rules_read(name);
    rules = rules != NULL ? rules : rules_read_linked(name);
    if (rules == NULL) {
        return NULL;
    }
    struct zone *self = mem_new(sizeof(*self));
    *self = (struct zone){.rules = rules};
    span_copy(self->name, name);
    (void) hash_put(data.zones, span_of(self->name), self); /* the name is new */
    return self;
}

static bool is_utc(struct span name)
{
    return name.size == 0 || str_is_any_case(name, "UTC") || span_is(name, "Etc/UTC");
}

bool zone_is_same(struct span one, struct span other)
{
    return span_equal(one, other) || (is_utc(one) && is_utc(other));
}

int zone_find(struct span name, struct buf *why, const struct zone **ret_zone)
{
    if (is_utc(name)) {
        *ret_zone = NULL;
        return 0;
    }
    pthread_mutex_lock(&data.lock);
    bool has_data = folder_find();
    const struct zone *self = has_data && is_name(name) ? zone_load(name) : NULL;
    pthread_mutex_unlock(&data.lock);
    if (self == NULL) {
        buf_printf(why, "zone: '%s' is unknown%s%s%s", STR_ESCAPE(NAME_SIZE, name),
                   has_data ? " to tzdata " : "", has_data ? data.version : "",
                   has_data ? "; use a name such as Europe/Berlin, America/New_York or UTC"
                            : ", because the package tzdata is not installed");
        return ERR_NOT_FOUND;
    }
    *ret_zone = self;
    return 0;
}

const char *zone_data_version(void)
{
    pthread_mutex_lock(&data.lock);
    bool has_data = folder_find();
    pthread_mutex_unlock(&data.lock);
    return has_data ? data.version : "";
}

const char *zone_data_folder(void)
{
    pthread_mutex_lock(&data.lock);
    bool has_data = folder_find();
    pthread_mutex_unlock(&data.lock);
    return has_data ? data.folder : "";
}

static int interval_of(const struct zone *self, int64_t time_s)
{
    return self != NULL ? g_time_zone_find_interval(self->rules, G_TIME_TYPE_UNIVERSAL, time_s) : 0;
}

int64_t zone_offset_s(const struct zone *self, int64_t time_s)
{
    return self != NULL ? g_time_zone_get_offset(self->rules, interval_of(self, time_s)) : 0;
}

bool zone_changes(const struct zone *self, int64_t from_s, int64_t to_s, int64_t *ret_time_s)
{
    int interval = interval_of(self, from_s);
    if (interval_of(self, to_s) == interval) {
        return false;
    }
    while (llabs(to_s - from_s) > 1) {
        int64_t middle_s = from_s + (to_s - from_s) / 2;
        if (interval_of(self, middle_s) == interval) {
            from_s = middle_s;
        } else {
            to_s = middle_s;
        }
    }
    *ret_time_s = to_s;
    return true;
}

int64_t zone_reaches_s(const struct zone *self, int64_t local_s)
{
    int64_t time_s = local_s - zone_offset_s(self, local_s - NEAR_S);
    int64_t change_s = 0;
    if (!zone_changes(self, local_s - NEAR_S, time_s, &change_s)) {
        return time_s;
    }
    time_s = local_s - zone_offset_s(self, change_s);
    return time_s > change_s ? time_s : change_s;
}

int64_t zone_reached_s(const struct zone *self, int64_t time_s)
{
    int64_t local_s = time_s + zone_offset_s(self, time_s);
    int64_t before_s = 0;
    if (!zone_changes(self, time_s, time_s - NEAR_S, &before_s)) {
        return local_s;
    }
    int64_t former_s = before_s + zone_offset_s(self, before_s);
    return former_s > local_s ? former_s : local_s;
}
