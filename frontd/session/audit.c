/* audit: see the header. Owns the numbers of lines of this second, and the lines of stored changes
 * that are not written yet. Must never write a text of a client without escaping it. */
#include "frontd/session/audit.h"

#include "common/base/err.h"
#include "common/base/line_set.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/bus/bundle.h"
#include "common/run/log.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/cut_url.h"

enum { WINDOW_MS = 1000, NAME_TEXT_SIZE = 272, DETAIL_TEXT_SIZE = 640 };
enum { IDENTITY_TEXT_SIZE = 1040, LONG_TEXT_SIZE = 1400 }; /* a detail may name an identity */
enum line_kind { LINE_REFUSAL, LINE_CHANGE, LINE_KINDS };

static const struct {
    const char *name;
    unsigned of_user;
    unsigned of_all;
} limits[LINE_KINDS] = {{"refusals", 10, 200}, {"changes", 1000, 5000}};

static const char DENIED[] = "request denied";
static const char NOBODY[] = "-";       /* a program without a token */
static const char STRANGER[] = "-/new"; /* a client that is not let in; no user has this name */

/* The lines of one user in this second. */
struct writer {
    char *name;
    uint64_t lines[LINE_KINDS];
    uint64_t suppressed[LINE_KINDS];
};

struct audit_log {
    struct frontd *frontd;
    struct hash *writers; /* by name */
    uint64_t lines[LINE_KINDS];
    struct wheel_timer timer; /* ends the second */
    struct list stored;       /* struct audit: changes whose lines are due, oldest first */
    struct wheel_timer stored_timer;
};

/* A change that waits for its outcome. */
struct audit {
    struct list of_stored;
    const char *event;
    char *user;
    struct buf text;
    struct buf items; /* escaped; with a newline after those that fill a line */
    size_t line_start;
};

/* --- limits --- */

/* Say what was left out. Users without any line in this second are counted together. */
static void window_end(void *ud)
{
    struct audit_log *self = ud;
    uint64_t others[LINE_KINDS] = {0};
    HASH_EACH (struct writer, writer, self->writers) {
        for (unsigned kind = 0; kind < LINE_KINDS; kind++) {
            if (writer->lines[kind] == 0) {
                others[kind] += writer->suppressed[kind];
            } else if (writer->suppressed[kind] != 0) {
                log_info("lines left out", "audit=1 user=%s kind=%s suppressed=%" PRIu64,
                         span_is(span_of(writer->name), STRANGER) ? NOBODY : writer->name,
                         limits[kind].name, writer->suppressed[kind]);
            }
        }
        (void) hash_remove(self->writers, span_of(writer->name)); /* returns the writer */
        mem_free(writer->name);
        mem_free(writer);
    }
    for (unsigned kind = 0; kind < LINE_KINDS; kind++) {
        if (others[kind] != 0) {
            log_info("lines left out", "audit=1 user=* kind=%s suppressed=%" PRIu64,
                     limits[kind].name, others[kind]);
        }
        self->lines[kind] = 0;
    }
}

static void window_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    window_end(ud);
}

/* May a line be written? It is counted either way. */
static bool has_room(struct audit_log *self, const char *user, enum line_kind kind)
{
    struct writer *writer = hash_get(self->writers, span_of(user));
    if (writer == NULL) {
        writer = MEM_NEW(struct writer);
        writer->name = mem_strdup(user);
        (void) hash_put(self->writers, span_of(writer->name), writer); /* the key is new */
    }
    loop_timer_ensure(self->frontd->loop, &self->timer, WINDOW_MS);
    if (writer->lines[kind] >= limits[kind].of_user || self->lines[kind] >= limits[kind].of_all) {
        writer->suppressed[kind]++;
        return false;
    }
    writer->lines[kind]++;
    self->lines[kind]++;
    return true;
}

/* --- lines --- */

static const char *user_of(const struct session *session)
{
    return session->who.user != NULL ? session->who.user : NOBODY;
}

static void put_text(struct buf *out, const char *key, struct span text, size_t capacity)
{
    char escaped[LONG_TEXT_SIZE];
    buf_printf(out, " %s=\"%s\"", key, str_escape(text, escaped, capacity));
}

static void put_identity(struct buf *out, struct span binding, struct span holder,
                         struct span person)
{
    if (binding.size != 0) {
        put_text(out, "identity", binding, IDENTITY_TEXT_SIZE);
    }
    if (holder.size != 0) {
        put_text(out, "holder", holder, NAME_TEXT_SIZE);
    }
    if (person.size != 0) {
        put_text(out, "person", person, NAME_TEXT_SIZE);
    }
}

/* Names of users and namespaces were checked, and need no quotes. */
static void put_line(struct buf *out, const struct session *session, const struct rules_wish *about,
                     const char *detail)
{
    buf_printf(out, "audit=1 user=%s address=%s", user_of(session), session->address_text);
    if (conn_state(session->conn) != CONN_CONNECTED) {
        buf_printf(out, " namespace=%.*s", (int) session->namespace_.size,
                   (const char *) session->namespace_.data);
    }
    put_identity(out, span_of_field(session->who.binding), span_of_field(session->who.holder),
                 span_of_field(session->who.person));
    if (about != NULL) {
        buf_printf(out, " verb=%s", rules_verb_name(about->verb));
        put_text(out, rules_kind_name(about->kind), about->name, NAME_TEXT_SIZE);
    }
    if (about != NULL && about->group.size != 0) {
        put_text(out, "group", about->group, NAME_TEXT_SIZE);
    }
    put_text(out, "detail", span_of(detail), LONG_TEXT_SIZE);
}

static bool has_room_for_refusal(const struct session *session)
{
    bool is_stranger = conn_state(session->conn) == CONN_CONNECTED;
    return has_room(session->frontd->audit, is_stranger ? STRANGER : user_of(session),
                    LINE_REFUSAL);
}

void audit_refusal(const struct session *session, const char *event, const struct rules_wish *about,
                   const char *detail)
{
    LOCAL_BUF(text);
    if (has_room_for_refusal(session)) {
        put_line(&text, session, about, detail);
        log_info(event, "%s", buf_text(&text));
    }
}

void audit_login_refusal(const struct session *session, struct proved *proved)
{
    LOCAL_BUF(text);
    if (has_room_for_refusal(session)) {
        put_line(&text, session, NULL, buf_text(&proved->why));
        if (session->who.binding == NULL) {
            put_identity(&text, buf_span(&proved->binding), buf_span(&proved->holder),
                         buf_span(&proved->person));
        } else if (proved->binding.size != 0) {
            const struct buf *name = proved->holder.size != 0 ? &proved->holder : &proved->binding;
            put_text(&text, "offered", buf_span(name), IDENTITY_TEXT_SIZE);
        }
        log_info("login refused", "%s", buf_text(&text));
    }
}

void audit_denial(const struct session *session, const struct rules_wish *about, const char *detail)
{
    audit_refusal(session, DENIED, about, detail);
}

void audit_change(const struct session *session, struct request *request, const char *event,
                  const struct rules_wish *about, const char *detail)
{
    request->audit = MEM_NEW(struct audit);
    list_init(&request->audit->of_stored);
    request->audit->event = event;
    request->audit->user = mem_strdup(user_of(session));
    put_line(&request->audit->text, session, about, detail);
}

void audit_item(struct request *request, struct span item)
{
    enum { ITEMS_TEXT_SIZE = 1500 };
    struct audit *audit = request->audit;
    if (audit->items.size - audit->line_start > ITEMS_TEXT_SIZE) {
        buf_append_byte(&audit->items, '\n');
        audit->line_start = audit->items.size;
    }
    buf_append_text(&audit->items, audit->items.size != audit->line_start ? "; " : "");
    buf_append_text(&audit->items, STR_ESCAPE(DETAIL_TEXT_SIZE, item));
}

static void audit_free(struct audit *audit)
{
    mem_free(audit->user);
    buf_release(&audit->text);
    buf_release(&audit->items);
    mem_free(audit);
}

static void put_prefixed(struct buf *out, const char *prefix, struct span text)
{
    buf_append_text(out, prefix);
    buf_append(out, text);
}

/* Append the lines that go, and those that come. One that has moved may be among both. */
static void put_changed_lines(struct buf *out, struct span before, struct span after)
{
    LOCAL_BUF(removed);
    after = line_set_diff(before, after, &removed);
    for (struct span rest = buf_span(&removed); rest.size != 0;) {
        put_prefixed(out, " -", str_take(&rest, '\n'));
    }
    while (after.size != 0) {
        put_prefixed(out, " +", str_take(&after, '\n'));
    }
}

static void put_change(struct buf *out, const struct diff_view *diff)
{
    buf_append_text(out, out->size != 0 ? ", " : "");
    buf_append(out, diff->path);
    /* a long value must not push other changes out of the line */
    if (span_is(diff->path, "bindings")) {
        size_t end = out->size + DETAIL_TEXT_SIZE / 2;
        buf_append_text(out, ":");
        put_changed_lines(out, diff->current, diff->wanted);
        out->size = min_u64(out->size, end);
    } else {
        bool is_url = span_is(diff->path, "push.url") || span_is(diff->path, "mirror.from");
        size_t size = diff->wanted.size - (is_url ? url_after_host(diff->wanted).size : 0);
        put_prefixed(out, ": ", span_make(diff->wanted.data, min_u64(size, 24)));
    }
}

void audit_ensured(struct request *request, struct span answer)
{
    struct ensure_ok_view ok = ensure_ok_view(answer);
    LOCAL_BUF(changes);
    if (request->audit == NULL) {
        return;
    }
    if (ok.result != RAILGUN__ENSURE_OK__RESULT__CREATED &&
        ok.result != RAILGUN__ENSURE_OK__RESULT__UPDATED) {
        audit_free(request->audit);
        request->audit = NULL;
        return;
    }
    VIEW_EACH (diff, diff, ok.diff) {
        if (!span_is(diff.effect, "locked")) {
            put_change(&changes, &diff);
        }
    }
    buf_printf(&request->audit->text, " result=%s",
               ok.result == RAILGUN__ENSURE_OK__RESULT__CREATED ? "created" : "updated");
    if (changes.size != 0) {
        put_text(&request->audit->text, "changes", buf_span(&changes), DETAIL_TEXT_SIZE);
    }
}

void audit_erased(struct request *request, struct span answer)
{
    struct erase_ok_view ok = erase_ok_view(answer);
    if (request->audit == NULL) {
        return;
    }
    buf_printf(&request->audit->text, " removed=%" PRIu64, ok.removed);
    if (ok.erasure != 0) {
        buf_printf(&request->audit->text, " erasure=%" PRIu64, ok.erasure);
    }
}

/* Write the lines of a change, and free `audit`. */
static void write_change(struct audit_log *self, struct audit *audit, int error)
{
    bool may_be_done = error == 0 || error == ERR_TIMEOUT;
    const char *event = error == 0             ? audit->event
                        : error == ERR_TIMEOUT ? "change with unknown outcome"
                        : error == ERR_DENIED  ? DENIED
                                               : "change refused";
    if (error != 0) {
        buf_printf(&audit->text, " error=%s", err_name(error));
    }
    struct span rest = buf_span(&audit->items);
    do {
        LOCAL_BUF(items);
        if (rest.size != 0) {
            buf_append_text(&items, " items=\"");
            buf_append(&items, str_take(&rest, '\n'));
            buf_append_byte(&items, '"');
        }
        if (has_room(self, audit->user, may_be_done ? LINE_CHANGE : LINE_REFUSAL)) {
            log_info(event, "%s%s", buf_text(&audit->text), buf_text(&items));
        }
    } while (may_be_done && rest.size != 0);
    audit_free(audit);
}

static void write_stored(struct audit_log *self)
{
    LIST_POP_EACH (struct audit, audit, &self->stored, of_stored) {
        write_change(self, audit, 0);
    }
}

static void stored_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct audit_log *self = ud;
    bus_flush(self->frontd->bus); /* the other daemons work while the lines are written */
    write_stored(self);
}

void audit_stored(struct audit_log *self, struct request *request)
{
    if (request->audit != NULL) {
        list_push_back(&self->stored, &request->audit->of_stored);
        request->audit = NULL;
        loop_timer_ensure(self->frontd->loop, &self->stored_timer, 0);
    }
}

void audit_outcome(struct audit_log *self, struct request *request)
{
    write_stored(self); /* this request's line may be among them */
    if (request->audit != NULL) {
        write_change(self, request->audit, request->error);
        request->audit = NULL;
    }
}

struct audit_log *audit_log_new(struct frontd *frontd)
{
    struct audit_log *self = OWNER_NEW(frontd->owner, struct audit_log);
    self->frontd = frontd;
    self->writers = owner_hash(frontd->owner, NULL);
    owner_timer(frontd->owner, &self->timer, window_fire, self);
    list_init(&self->stored);
    owner_timer(frontd->owner, &self->stored_timer, stored_fire, self);
    owner_on_end(frontd->owner, window_end, self);
    return self;
}
