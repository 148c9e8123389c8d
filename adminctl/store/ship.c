/* store ship: uploads the records of all streams to the object store now. Also waits until the
 * objects of a deleted stream are deleted there. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/chunk/object.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/store/missing.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/store.h"

enum {
    LOOK_MS = 200,
    STUCK_MS_MAX = 120000, /* logd tries again after a minute */
    PAGE = 1000,           /* names in a list */
    SAY_MS = 5000,         /* how often to say what is left */
    TERMINAL_MS = 1000,    /* on a terminal, when to say it for the first time */
    FULL_MS_MAX = 30000,   /* without progress while a disk is full */
};

struct shipping {     /* a stream that is not in the store yet */
    char *namespace_; /* NULL: that of the command's own connection */
    char *name;
    uint64_t end;  /* wait until the records below this offset are there */
    uint64_t left; /* records */
    bool is_going_on;
    uint64_t term; /* of the leader that was asked */
    char fact[64]; /* a possible reason why the stream is not uploaded */
};

struct ships {
    struct shipping *items;
    size_t count;
    size_t capacity;
    size_t done;        /* this many at the beginning need nothing more */
    int say_ms;         /* time until the next note */
    uint64_t said_left; /* records, at the last note */
    size_t said_done;
    int still_ms;    /* for how long the notes have shown no progress */
    int lost;        /* the exit code if the store lacks records or outputs */
    struct buf wait; /* why uploads to the store wait; "": they do not */
};

static void look(struct shipping *stream, const Railgun__StreamInfo *info)
{
    uint64_t begin = info->shipped > info->first_offset ? info->shipped : info->first_offset;
    stream->left = begin < stream->end ? stream->end - begin : 0;
    (void) snprintf(stream->fact, sizeof(stream->fact), "the log of its leader may say why");
    for (size_t i = 0; i < info->n_behind; i++) {
        if (info->behind[i]->down) {
            (void) snprintf(stream->fact, sizeof(stream->fact), "node %u is down",
                            info->behind[i]->node);
        }
    }
    if (info->n_corrupt != 0) {
        (void) snprintf(stream->fact, sizeof(stream->fact), "it has damaged records");
    }
}

/* The upload has ended. Returns 0 if the store has everything. */
static int say_lacking(const struct ctl *ctl, const char *name, const Railgun__StreamInfo *info)
{
    char what[NAMESPACES_WHAT_SIZE];
    int result = store_missing_say(ctl, name, info);
    if (!info->outputs_not_uploaded) {
        return result;
    }
    return ctl_fail_with(ERR_TOO_LARGE, "over 48 MiB of them wait for their targets",
                         "`adminctl stream info` says why they wait. Remove the cause, and run "
                         "this command again",
                         "cannot %s", namespaces_what(ctl, "upload the outputs of", name, what));
}

/* Ask for the upload, or whether it is done. *ret_is_done is also true if the stream was
 * deleted, or is transient. */
static int ship_stream(struct ctl *ctl, struct ships *self, struct shipping *stream,
                       bool *ret_is_done)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    char what[NAMESPACES_WHAT_SIZE];
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = stream->name, WITH(ship, !stream->is_going_on)};
    int result = ASK(ctl, &request, namespaces_what(ctl, "upload", stream->name, what), &answer);
    *ret_is_done = result == CTL_NOT_FOUND;
    if (result != 0) {
        return *ret_is_done ? 0 : result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    *ret_is_done = info != NULL && info->spec != NULL && info->spec->transient;
    if (info != NULL && !*ret_is_done) {
        stream->end = stream->end != 0 ? stream->end : info->next_offset;
        bool is_asked = request.ship || info->term == stream->term; /* else a new leader */
        *ret_is_done = is_asked && !info->shipping &&
                       (info->shipped >= stream->end || info->first_offset >= stream->end);
        stream->is_going_on = is_asked && info->shipping;
        stream->term = info->term;
        int lost = *ret_is_done ? say_lacking(ctl, stream->name, info) : 0;
        self->lost = lost != 0 ? lost : self->lost;
        look(stream, info);
    }
    return 0;
}

/* Ask for the upload of a stream, and remember the stream unless it is done. */
static int begin_stream(void *ud, struct ctl *ctl, const char *name)
{
    struct ships *self = ud;
    struct shipping stream = {.name = mem_strdup(name)};
    bool is_done = false;
    int result = ship_stream(ctl, self, &stream, &is_done);
    if (result != 0 || is_done) {
        mem_free(stream.name);
        return result;
    }
    stream.namespace_ = ctl->namespace_ != NULL ? mem_strdup(ctl->namespace_) : NULL;
    MEM_GROW(self->items, self->count, self->capacity, 1);
    self->items[self->count++] = stream;
    return 0;
}

static bool is_in(const struct shipping *stream, const char *namespace_)
{
    return namespace_ == NULL || strcmp(stream->namespace_, namespace_) == 0;
}

/* Ask about the next streams in the namespace of `inside`, up to the first that is not done. */
static int look_again(struct ctl *inside, struct ships *self)
{
    int result = 0;
    bool is_done = true;
    while (result == 0 && is_done && self->done < self->count &&
           is_in(&self->items[self->done], inside->namespace_)) {
        result = ship_stream(inside, self, &self->items[self->done], &is_done);
        self->done += is_done;
    }
    return result;
}

/* Say what is left, and if nothing has changed since the last time, why. */
static void say(struct ships *self)
{
    const struct shipping *first = &self->items[self->done];
    LOCAL_BUF(why);
    uint64_t left = 0;
    for (size_t i = self->done; i < self->count; i++) {
        left += self->items[i].left;
    }
    bool is_still =
        self->wait.size == 0 && left == self->said_left && self->done == self->said_done;
    self->still_ms = is_still ? self->still_ms + SAY_MS : 0;
    if (self->wait.size != 0) {
        buf_printf(&why, ": %s", buf_text(&self->wait));
    } else if (is_still) {
        bool is_plain = first->namespace_ == NULL || strcmp(first->namespace_, NAME_NAMESPACE) == 0;
        buf_printf(&why, ". Stream '%s%s%s' does not go on: %s", is_plain ? "" : first->namespace_,
                   is_plain ? "" : "/", first->name, first->fact);
    }
    ctl_note("records left to upload: %" PRIu64 ", streams: %zu%s", left, self->count - self->done,
             buf_text(&why));
    self->said_left = left;
    self->said_done = self->done;
}

/* logd copies records into a file before it uploads them, so a disk can be too full for that. */
static int refuse_if_full(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = health_ask_once(ctl, "ask why the uploads stand still", &answer);
    const Railgun__Health *health = result == 0 ? answer->health : NULL;
    for (size_t i = 0; result == 0 && health != NULL && i < health->n_reasons; i++) {
        if (strcmp(or_empty(health->reasons[i]->kind), "disk_full") == 0) {
            result = ctl_fail_with(ERR_STORAGE_FULL, or_empty(health->reasons[i]->text),
                                   "an upload needs a few MiB on the disk: free some space, and "
                                   "run this command again",
                                   "cannot upload all records");
        }
    }
    return result;
}

/* Wait for the streams of the first namespace that has some left. */
static int wait_for_namespace(struct ctl *ctl, struct ships *self)
{
    struct ctl inside;
    int result = namespaces_enter(ctl, self->items[self->done].namespace_, &inside);
    while (result == 0) {
        result = store_require(ctl, &self->wait);
        result = result == 0 ? look_again(&inside, self) : result;
        if (result != 0 || self->done == self->count ||
            !is_in(&self->items[self->done], inside.namespace_)) {
            break;
        }
        if (self->say_ms <= 0) {
            say(self);
            result = self->still_ms >= FULL_MS_MAX ? refuse_if_full(ctl) : 0;
            self->say_ms = SAY_MS;
        }
        (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
        self->say_ms -= LOOK_MS;
    }
    namespaces_leave(ctl, &inside);
    return result;
}

static bool given_waits; /* the default */
static bool given_no_wait;
static const struct option_spec store_ship_specs[] = {
    {"wait", 0, OPTION_FLAG, &given_waits, NULL,
     "return when all these records are there (default)"},
    {"no-wait", 0, OPTION_FLAG, &given_no_wait, NULL, "only begin the uploads"},
};

int store_ship_all(struct ctl *ctl, bool waits)
{
    struct ships streams = {.said_left = UINT64_MAX,
                            .say_ms = isatty(STDERR_FILENO) == 1 ? TERMINAL_MS : SAY_MS};
    int result = store_require(ctl, &streams.wait);
    if (result == 0 && streams.wait.size != 0) {
        ctl_note("%s", buf_text(&streams.wait));
    }
    int left_out = result == 0 ? namespaces_each_stream(ctl, begin_stream, &streams) : 0;
    while (result == 0 && waits && streams.done < streams.count) {
        result = wait_for_namespace(ctl, &streams);
    }
    if (result == 0 && waits && left_out == 0 && streams.lost == 0) {
        streams.lost = store_missing_check_all(ctl); /* it may have lost earlier uploads */
    }
    result = result == 0 && waits ? lost_copy_wait(ctl) : result;
    for (size_t i = 0; i < streams.count; i++) {
        mem_free(streams.items[i].name);
        mem_free(streams.items[i].namespace_);
    }
    mem_free(streams.items);
    buf_release(&streams.wait);
    return result != 0 ? result : left_out != 0 ? left_out : streams.lost;
}

static int store_ship(struct ctl *ctl)
{
    if (given_waits && given_no_wait) {
        return ctl_usage("use --wait or --no-wait, not both");
    }
    return store_ship_all(ctl, !given_no_wait);
}

/* What is left of some streams in the store. */
struct remains {
    size_t count;                        /* at most 1,000 for each folder */
    char first[CHUNK_OBJECT_NAME_BYTES]; /* logd deletes objects in the order of their names */
    const struct uuid *last;             /* the last stream that has some */
};

static int look_for_remains(struct ctl *ctl, const struct uuid *streams, size_t count,
                            struct remains *ret_remains)
{
    int result = 0;
    *ret_remains = (struct remains){.last = streams};
    for (size_t i = 0; i < 2 * count && result == 0; i++) {
        const struct uuid *stream = &streams[i / 2];
        char folder[CHUNK_OBJECT_NAME_BYTES];
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        chunk_object_folder(stream, folder);
        folder[0] = i % 2 == 0 ? 'h' : 's'; /* states, records */
        result = lost_list(ctl, folder, folder, &answer);
        if (result == 0 && answer->n_objects != 0) {
            if (ret_remains->count == 0) {
                (void) snprintf(ret_remains->first, sizeof(ret_remains->first), "%s",
                                answer->objects[0]);
            }
            ret_remains->count += answer->n_objects;
            ret_remains->last = stream;
        }
    }
    return result;
}

int store_wait_erased(struct ctl *ctl, const struct uuid *streams, size_t count)
{
    struct remains now = {0};
    int wait_ms = LOOK_MS;
    int stuck_ms = 0;
    int result = look_for_remains(ctl, streams, count, &now);
    while (result == 0 && now.count != 0 && stuck_ms < STUCK_MS_MAX) {
        (void) poll(NULL, 0, wait_ms);
        const struct remains before = now;
        result = look_for_remains(ctl, streams, count, &now);
        bool is_moving = now.count != before.count || strcmp(now.first, before.first) != 0;
        stuck_ms = is_moving ? 0 : stuck_ms + wait_ms;
        wait_ms = (int) backoff_next((uint64_t) wait_ms, LOOK_MS, SAY_MS);
        if (result == 0 && now.count != 0 && wait_ms == SAY_MS) {
            ctl_note("the stream is deleted. Objects left to delete in the store: %zu%s", now.count,
                     now.count >= PAGE ? " or more" : "");
        }
    }
    if (result != 0 || now.count == 0) {
        return result;
    }
    return ctl_refuse(
        ERR_TIMEOUT,
        "the stream is deleted, but its key or records are still in the store, and "
        "nothing was deleted there for %d minutes. Another stream that was restored "
        "may use them, or a node is down. This command waits again: %s",
        STUCK_MS_MAX / 60000,
        HINT("adminctl stream delete NAME --yes NAME --shred --id %s", UUID_TEXT(now.last)));
}

const struct command ship_commands[] = {
    {.usage = "adminctl store ship [--no-wait]",
     .summary = "upload all records now",
     .help = "Upload now all records that the streams of all namespaces have; with -N, only those "
             "of that namespace. What the store has lost is uploaded again. Exit code 0 means "
             "that a restore would bring all of it back. "
             "The wait has no time limit, unless a full disk stops the uploads: the timeout "
             "applies to each answer of the node.",
     OPTIONS(store_ship_specs),
     .run = store_ship},
    {0},
};
