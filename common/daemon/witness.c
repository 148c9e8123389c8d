/* witness: see the header. Owns the lists, and what was said on each session. Must never name a
 * start or a position that is not on stable storage: a power failure would then make an old
 * copy. */
#include "common/daemon/witness.h"

#include <sys/stat.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/run/saver.h"
#include "common/daemon/starts.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/daemon.view.h"
#include "common/wire/fields.h"

enum {
    SAVE_MS = 1000,
    TELL_MS = 100,
    RECORD_MS = 250,
    VERDICT_BYTES_MAX = 128,
};

static const char OWN_FILE[] = "journal/starts";
static const char VERDICT_FILE[] = "old-copy";
static const char SEEN_FILE[] = "starts-seen";

/* A session on which the peer has shown its list. */
struct meeting {
    uint32_t node;
    struct uuid disk;
    uint64_t start_id;
    bool has_passed;
};

struct witness {
    struct witness_options options;
    struct starts own;
    bool is_unrecorded; /* this start could not be added to the own list yet */
    uint64_t recovered; /* the position when that was first tried */
    struct wheel_timer record_timer;
    enum witness_verdict verdict;
    struct starts_seen seen;
    struct hash64 *meetings; /* by link ID */
    struct saver *saver;
    bool is_unsaved;
    bool has_warned; /* that the lists cannot be saved */
    struct wheel_timer save_timer;
    uint64_t told_position;
    struct wheel_timer tell_timer; /* runs while the position must not be told again */
};

/* --- files --- */

/* The journal's folder is opened each time, because raftd replaces it. */
static int open_journal_dir(const char *data_dir)
{
    LOCAL_BUF(path);
    buf_printf(&path, "%s/journal", data_dir);
    return fs_open_dir(buf_text(&path));
}

/* Write a file in the journal's folder; `content` NULL: remove it. */
static int put_file(const char *data_dir, const char *name, const struct span *content)
{
    LOCAL_FD(fd, open_journal_dir(data_dir));
    if (fd < 0) {
        return fd;
    }
    int error =
        content != NULL ? fs_write_file(NULL, fd, name, *content) : fs_unlink(NULL, fd, name);
    if (error == 0 && content == NULL) {
        error = fs_sync_dir(NULL, fd);
    }
    return error;
}

/* A file that is missing has no lists. So has a damaged one, because the daemon can do without. */
static int read_lists(const struct witness *self, const char *name, struct starts_seen *ret_lists)
{
    LOCAL_BUF(content);
    *ret_lists = (struct starts_seen){0};
    int error = small_file_load(self->options.data_dir, name, &content);
    error = error != 0 ? error : starts_read_file(buf_span(&content), ret_lists);
    return error == ERR_NOT_FOUND || error == ERR_BAD_FORMAT ? 0 : error;
}

static void put_verdict(const struct witness *self, const struct span *content)
{
    int error = put_file(self->options.data_dir, VERDICT_FILE, content);
    if (error != 0) {
        log_error("the file that declares an old copy cannot be changed",
                  "file=\"%s/journal/%s\" error=%s reason=\"%s\" remedy=\"repair the disk before "
                  "the next start\"",
                  self->options.data_dir, VERDICT_FILE, err_name(error), err_reason(error));
    }
}

/* The file names the disk, so that it does not count for the next one. */
static void write_verdict(const struct witness *self)
{
    LOCAL_BUF(text);
    const char *disk = UUID_TEXT(&self->own.disk);
    buf_printf(&text, "%s %s\n", disk, self->verdict == WITNESS_CONFLICT ? "conflict" : "old");
    struct span content = buf_span(&text);
    put_verdict(self, &content);
}

/* A file that names no disk is for the present one. */
static void read_verdict(struct witness *self, int dir_fd)
{
    LOCAL_BUF(text);
    struct uuid disk;
    if (fs_read_file(dir_fd, VERDICT_FILE, VERDICT_BYTES_MAX, &text) != 0 ||
        text.size < UUID_TEXT_SIZE ||
        uuid_parse(span_make(text.data, UUID_TEXT_SIZE - 1), &disk) != 0) {
        self->verdict = WITNESS_OLD;
        write_verdict(self);
    } else if (uuid_equal(&disk, &self->own.disk)) {
        self->verdict = strstr(buf_text(&text), "conflict") ? WITNESS_CONFLICT : WITNESS_OLD;
    } else {
        put_verdict(self, NULL);
    }
}

static int read_own(struct witness *self, const struct uuid *disk)
{
    struct starts_seen lists;
    LOCAL_FD(fd, open_journal_dir(self->options.data_dir));
    if (fd < 0) {
        return fd;
    }
    int error = read_lists(self, OWN_FILE, &lists);
    self->own.disk = *disk;
    if (lists.count == 1 && uuid_equal(&lists.items[0].disk, disk)) {
        self->own = lists.items[0];
    }
    if (fs_has_file(fd, VERDICT_FILE)) {
        read_verdict(self, fd);
    }
    starts_release(&lists);
    return error;
}

uint64_t witness_position(const struct witness *self)
{
    return self->is_unrecorded ? self->recovered : self->options.position(self->options.ud);
}

/* Add this start to the own list. If that fails, the list stays as the previous start has left it
 * until a retry succeeds. What is written meanwhile must not count for the previous start: an old
 * copy could so reach the position that its peers know. */
static int record_start(struct witness *self)
{
    struct starts next = self->own;
    LOCAL_BUF(content);
    self->recovered = witness_position(self);
    starts_begin(&next, entropy_u64(), self->recovered, timesource_real_us(timesource_system()));
    starts_write_file(&next, 1, &content);
    int error = small_file_save(self->options.data_dir, OWN_FILE, buf_span(&content));
    if (error == 0) {
        self->own = next;
    } else {
        loop_timer_start(self->options.loop, &self->record_timer, RECORD_MS);
    }
    self->is_unrecorded = error != 0;
    return error == ERR_STORAGE_FULL ? 0 : error;
}

static void save(struct witness *self)
{
    LOCAL_BUF(content);
    starts_write_file(self->seen.items, self->seen.count, &content);
    saver_begin(self->saver, buf_span(&content));
    self->is_unsaved = false;
}

static void on_save_timer(struct wheel_timer *timer, void *ud)
{
    struct witness *self = ud;
    int result = saver_result(self->saver);
    if (result != ERR_AGAIN) {
        if (result != 0 && !self->has_warned) {
            log_warn("the start lists of other nodes cannot be saved",
                     "dir=\"%s\" error=%s reason=\"%s\" action=\"tried again\"",
                     self->options.data_dir, err_name(result), err_reason(result));
        }
        self->has_warned = result != 0;
        if (result == 0 && !self->is_unsaved) {
            return;
        }
        save(self);
    }
    loop_timer_start(self->options.loop, timer, SAVE_MS);
}

static void save_soon(struct witness *self, bool is_urgent)
{
    self->is_unsaved = true;
    if (is_urgent || !wheel_timer_is_running(&self->save_timer)) {
        loop_timer_start(self->options.loop, &self->save_timer, 0);
    }
}

/* --- telling --- */

static bool is_peer(const struct witness *self, const struct bus_link *link)
{
    return bus_link_node(link) != 0 && strcmp(bus_link_name(link), self->options.peer) == 0;
}

static void put_list(struct buf *out, uint32_t field, const struct starts *list)
{
    size_t begin = pb_begin(out, field);
    starts_write(list, out);
    pb_end(out, begin);
}

/* Lists must not get lost: if they cannot be sent, the next session begins with them. */
static void tell(struct witness *self, struct bus_link *link, struct span lists)
{
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_STARTS, .subject = witness_position(self), .meta = lists};
    if (bus_event(link, &out) != 0 && lists.size != 0) {
        bus_link_close(link);
    }
}

static void tell_all(struct witness *self, struct span lists)
{
    struct bus_link *link;
    size_t cursor = 0;
    while (self->options.bus != NULL &&
           (link = bus_link_next(self->options.bus, &cursor)) != NULL) {
        if (is_peer(self, link)) {
            tell(self, link, lists);
        }
    }
}

static void forget_removed_nodes(struct witness *self)
{
    for (size_t i = self->seen.count; i-- > 0;) {
        if (bus_node_is_removed(self->options.bus, self->seen.items[i].node)) {
            starts_forget(&self->seen, &self->seen.items[i]);
            save_soon(self, false);
        }
    }
}

/* Send all lists. The own one begins when it is first needed, so a lone node has none. */
static void greet(struct witness *self, struct bus_link *link)
{
    LOCAL_BUF(lists);
    int error = self->own.count == 0 && !uuid_is_nil(&self->own.disk) ? record_start(self) : 0;
    if (error != 0) {
        log_warn("the start list cannot be written",
                 "dir=\"%s\" error=%s reason=\"%s\" action=\"tried again\"", self->options.data_dir,
                 err_name(error), err_reason(error));
    }
    /* an idle journal has not moved */
    (void) starts_reach(&self->own, witness_position(self));
    put_list(&lists, STARTS_TOLD__OWN, &self->own);
    pb_append_varint(&lists, STARTS_TOLD__IS_OLD, self->verdict != WITNESS_SOUND);
    forget_removed_nodes(self);
    for (size_t i = 0; i < self->seen.count; i++) {
        put_list(&lists, STARTS_TOLD__SEEN, &self->seen.items[i]);
    }
    tell(self, link, buf_span(&lists));
}

static void greet_all(struct witness *self)
{
    struct bus_link *link;
    size_t cursor = 0;
    while (self->options.bus != NULL &&
           (link = bus_link_next(self->options.bus, &cursor)) != NULL) {
        witness_on_up(self, link);
    }
}

static void on_record_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct witness *self = ud;
    if (self->is_unrecorded && record_start(self) == 0 && !self->is_unrecorded) {
        greet_all(self);
    }
}

void witness_on_up(struct witness *self, struct bus_link *link)
{
    if (is_peer(self, link)) {
        greet(self, link);
    }
}

void witness_on_down(struct witness *self, const struct bus_link *link)
{
    mem_free(hash64_remove(self->meetings, bus_link_id(link)));
}

void witness_turn(struct witness *self)
{
    if (hash64_count(self->meetings) == 0 || wheel_timer_is_running(&self->tell_timer)) {
        return;
    }
    uint64_t position = witness_position(self);
    if (position != self->told_position) {
        self->told_position = position;
        tell_all(self, (struct span){0});
        loop_timer_start(self->options.loop, &self->tell_timer, TELL_MS);
    }
}

static void on_tell_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud; /* witness_turn follows */
}

/* --- hearing --- */

static void take_news(struct witness *self, enum starts_news news, const struct starts *list,
                      struct buf *to_pass_on)
{
    if (news == STARTS_CONFLICT) {
        log_error("a disk has had two histories",
                  "node=%" PRIu32 " reason=\"an old copy of it was not noticed in time\" "
                  "action=\"what this node shares with it is stopped\" remedy=\"adminctl cluster "
                  "status says how to go on\"",
                  list->node);
        self->options.on_conflict(self->options.ud, list->node);
    }
    if (news == STARTS_BEGUN || news == STARTS_CONFLICT) {
        put_list(to_pass_on, STARTS_TOLD__SEEN, starts_find(&self->seen, list->node, &list->disk));
    }
    if (news != STARTS_KNOWN && news != STARTS_OLD) {
        save_soon(self, news != STARTS_FURTHER);
    }
}

/* The peer shows its own list. */
static void meet(struct witness *self, struct bus_link *link, struct starts *list, bool is_old,
                 struct buf *to_pass_on)
{
    struct meeting *meeting = hash64_get(self->meetings, bus_link_id(link));
    bool has_changed = meeting != NULL && (!uuid_equal(&meeting->disk, &list->disk) ||
                                           meeting->start_id != starts_last_id(list));
    if (meeting == NULL) {
        meeting = MEM_NEW(struct meeting);
        (void) hash64_put(self->meetings, bus_link_id(link), meeting); /* it was not there */
    }
    list->node = bus_link_node(link);
    list->is_contradicted = false;
    enum starts_news news = is_old ? STARTS_OLD : starts_meet(&self->seen, list);
    *meeting = (struct meeting){list->node, list->disk, starts_last_id(list), news != STARTS_OLD};
    take_news(self, news, list, to_pass_on);
    if (meeting->has_passed) {
        bus_link_adopt_address(link);
    }
    if ((has_changed || !meeting->has_passed) && self->options.on_gone != NULL) {
        self->options.on_gone(self->options.ud, list->node);
    }
    if (has_changed) {
        greet(self, link); /* the peer may have a new list, within the same session */
    }
}

/* The peer shows its list of one of this node's disks. */
static void judge(struct witness *self, uint32_t peer, const struct starts *told)
{
    /* an idle journal has not moved */
    (void) starts_reach(&self->own, witness_position(self));
    if (self->verdict == WITNESS_SOUND && starts_is_old(&self->own, told)) {
        log_error("the data directory is an old copy",
                  "dir=\"%s\" witness=%" PRIu32 " action=\"its replicas take no part, and are "
                  "replaced where the others have a majority\" remedy=\"adminctl cluster status "
                  "says what is left to do\"",
                  self->options.data_dir, peer);
        witness_condemn(self, WITNESS_OLD);
        self->options.on_old(self->options.ud);
    }
}

void witness_receive(struct witness *self, struct bus_link *link, const struct bus_message *message)
{
    struct starts_told_view told = starts_told_view(message->meta);
    LOCAL_BUF(to_pass_on);
    struct starts list;
    if (is_peer(self, link) && starts_read(told.own, &list) == 0) {
        meet(self, link, &list, told.is_old, &to_pass_on);
    }
    for (struct span item; is_peer(self, link) && view_next_bytes(&told.seen, &item);) {
        if (starts_read(item, &list) != 0) {
            continue;
        }
        if (list.node == bus_own_node(self->options.bus)) {
            judge(self, bus_link_node(link), &list);
        } else if (!bus_node_is_removed(self->options.bus, list.node)) {
            take_news(self, starts_hear(&self->seen, &list), &list, &to_pass_on);
        }
    }
    (void) witness_admits(self, link, message->subject); /* only the position matters */
    if (to_pass_on.size != 0) {
        tell_all(self, buf_span(&to_pass_on));
    }
}

bool witness_admits(struct witness *self, const struct bus_link *link, uint64_t position)
{
    const struct meeting *meeting = hash64_get(self->meetings, bus_link_id(link));
    if (meeting == NULL || !meeting->has_passed) {
        return false;
    }
    struct starts *list = starts_find(&self->seen, meeting->node, &meeting->disk);
    if (list == NULL) {
        return true; /* the peer has no list yet */
    }
    if (list->is_contradicted || starts_last_id(list) != meeting->start_id) {
        return false;
    }
    if (starts_reach(list, position)) {
        save_soon(self, false);
    }
    return true;
}

static bool has_met(const struct witness *self, uint32_t node)
{
    WALK_EACH (const struct bus_link, link, bus_link_next, self->options.bus) {
        if (bus_link_node(link) == node && is_peer(self, link) &&
            hash64_get(self->meetings, bus_link_id(link)) != NULL) {
            return true;
        }
    }
    return false;
}

bool witness_has_met_all(const struct witness *self)
{
    const struct bus *bus = self->options.bus;
    for (uint32_t node = 0; bus != NULL && (node = bus_next_node(bus, node)) != 0;) {
        if (bus_peer_find(bus, node, self->options.peer) != NULL && !has_met(self, node)) {
            return false;
        }
    }
    return true;
}

/* --- the verdict --- */

enum witness_verdict witness_verdict(const struct witness *self)
{
    return self->verdict;
}

void witness_condemn(struct witness *self, enum witness_verdict verdict)
{
    if (self->verdict == WITNESS_SOUND) {
        self->verdict = verdict;
        write_verdict(self);
        greet_all(self);
    }
}

void witness_set_disk(struct witness *self, const struct uuid *disk)
{
    if (uuid_equal(&self->own.disk, disk)) {
        return;
    }
    self->own = (struct starts){.disk = *disk};
    self->is_unrecorded = false;
    self->told_position = 0;
    if (self->verdict != WITNESS_SOUND) {
        self->verdict = WITNESS_SOUND;
        put_verdict(self, NULL);
    }
    greet_all(self);
}

int witness_declare_restored(const char *data_dir)
{
    struct stat owner;
    LOCAL_BUF(path);
    buf_printf(&path, "%s/journal", data_dir);
    int error = stat(buf_text(&path), &owner) != 0
                    ? ERR_NOT_FOUND
                    : put_file(data_dir, VERDICT_FILE, &(struct span){0});
    buf_printf(&path, "/%s", VERDICT_FILE);
    if (error == 0 && geteuid() == 0 && lchown(buf_text(&path), owner.st_uid, owner.st_gid) != 0) {
        error = ERR_IO;
    }
    return error;
}

int witness_end_restored(const char *data_dir)
{
    return put_file(data_dir, VERDICT_FILE, NULL);
}

bool witness_has_verdict(const char *data_dir)
{
    LOCAL_FD(fd, open_journal_dir(data_dir));
    return fd >= 0 && fs_has_file(fd, VERDICT_FILE);
}

/* --- life --- */

int witness_open(const struct witness_options *options, const struct uuid *disk,
                 struct witness **ret_witness)
{
    struct witness *self = MEM_NEW(struct witness);
    self->options = *options;
    self->meetings = hash64_new();
    wheel_timer_init(&self->save_timer, on_save_timer, self);
    wheel_timer_init(&self->tell_timer, on_tell_timer, self);
    wheel_timer_init(&self->record_timer, on_record_timer, self);
    self->saver = saver_new(options->data_dir, SEEN_FILE);
    int error = read_own(self, disk);
    error = error != 0 ? error : read_lists(self, SEEN_FILE, &self->seen);
    if (error == 0 && self->own.count != 0) {
        error = record_start(self);
    }
    if (error != 0) {
        log_error("the start lists cannot be read or written",
                  "dir=\"%s\" files=\"%s %s\" error=%s reason=\"%s\" action=\"not started\"",
                  options->data_dir, OWN_FILE, SEEN_FILE, err_name(error), err_reason(error));
        witness_close(&self);
        return error;
    }
    greet_all(self);
    *ret_witness = self;
    return 0;
}

void witness_close(struct witness **self)
{
    struct witness *witness = *self;
    if (witness == NULL) {
        return;
    }
    if (witness->is_unsaved) {
        save(witness);
    }
    saver_destroy(&witness->saver);
    wheel_cancel(loop_wheel(witness->options.loop), &witness->save_timer);
    wheel_cancel(loop_wheel(witness->options.loop), &witness->tell_timer);
    wheel_cancel(loop_wheel(witness->options.loop), &witness->record_timer);
    hash64_destroy_all(&witness->meetings);
    starts_release(&witness->seen);
    MEM_FREE(*self);
}
