/* starts: see the header. Must never store a list before it was compared with the kept one: an old
 * copy would replace the evidence against itself. */
#include "common/daemon/starts.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/daemon.view.h"
#include "common/wire/fields.h"

enum { VERSION = 1, CHECKSUM_BYTES = 4 };

/* --- one list --- */

void starts_begin(struct starts *self, uint64_t id, uint64_t recovered, uint64_t now_us)
{
    uint64_t number = self->count != 0 ? self->items[self->count - 1].number + 1 : 1;
    (void) starts_reach(self, recovered); /* the previous start may have written nothing */
    if (self->count == STARTS_MAX) {
        memmove(self->items, self->items + 1, --self->count * sizeof(self->items[0]));
    }
    self->items[self->count++] = (struct start){number, id, recovered};
    self->began_us = now_us;
}

bool starts_reach(struct starts *self, uint64_t position)
{
    if (self->count == 0 || self->items[self->count - 1].reached >= position) {
        return false;
    }
    self->items[self->count - 1].reached = position;
    return true;
}

uint64_t starts_last_id(const struct starts *self)
{
    return self->count != 0 ? self->items[self->count - 1].id : 0;
}

/* Does `later` contain all that `earlier` says? Starts before the beginning of `later` cannot be
 * compared. They pass, because a peer may have been away for long. */
static bool continues(const struct starts *later, const struct starts *earlier)
{
    if (earlier->count == 0 || later->count == 0) {
        return earlier->count == 0;
    }
    const struct start *last = &earlier->items[earlier->count - 1];
    uint64_t at = last->number - later->items[0].number;
    return last->number < later->items[0].number ||
           (at < later->count && later->items[at].id == last->id &&
            later->items[at].reached >= last->reached);
}

bool starts_is_old(const struct starts *own, const struct starts *told)
{
    return uuid_equal(&own->disk, &told->disk) && (told->is_contradicted || !continues(own, told));
}

void starts_write(const struct starts *self, struct buf *out)
{
    VIEW_WRITE(out, start_list, WITH(node, self->node), WITH(disk, uuid_span(&self->disk)),
               WITH(began_us, self->began_us), WITH(contradicted, self->is_contradicted));
    for (size_t i = 0; i < self->count; i++) {
        const struct start *start = &self->items[i];
        VIEW_WRITE(out, start_list,
                   WITH_MESSAGE(starts, daemon_start, WITH(number, start->number),
                                WITH(id, start->id), WITH(reached, start->reached)));
    }
}

static int read_start(struct starts *self, struct span message)
{
    struct daemon_start_view start;
    int error = daemon_start_view_read(message, &start);
    if (error != 0 || self->count == STARTS_MAX || start.number == 0 || start.id == 0 ||
        (self->count != 0 && start.number != self->items[self->count - 1].number + 1)) {
        return ERR_BAD_FORMAT;
    }
    self->items[self->count++] = (struct start){start.number, start.id, start.reached};
    return 0;
}

int starts_read(struct span message, struct starts *ret_starts)
{
    struct start_list_view list;
    struct span item;
    int error = start_list_view_read(message, &list);
    memset(ret_starts, 0, sizeof(*ret_starts));
    ret_starts->node = list.node;
    ret_starts->began_us = list.began_us;
    ret_starts->is_contradicted = list.contradicted;
    error = error != 0 ? error : uuid_from_bytes(list.disk, &ret_starts->disk);
    while (error == 0 && view_next_bytes(&list.starts, &item)) {
        error = read_start(ret_starts, item);
    }
    return error != 0 ? ERR_BAD_FORMAT : 0;
}

/* --- the lists of other directories --- */

struct starts *starts_find(const struct starts_seen *self, uint32_t node, const struct uuid *disk)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].node == node && uuid_equal(&self->items[i].disk, disk)) {
            return &self->items[i];
        }
    }
    return NULL;
}

static void append(struct starts_seen *self, const struct starts *list)
{
    self->items = mem_resize(self->items, self->count + 1, sizeof(self->items[0]));
    self->items[self->count++] = *list;
}

/* Keep the list of a disk that was not known. If the node has too many, the one that was started
 * first goes. All nodes choose the same one, so that they do not pass it around for ever. */
static enum starts_news add(struct starts_seen *self, const struct starts *list, bool is_in_use)
{
    struct starts *oldest = NULL;
    size_t disks = 0;
    for (size_t i = 0; i < self->count; i++) {
        struct starts *kept = &self->items[i];
        if (kept->node == list->node) {
            disks++;
            oldest = oldest == NULL || kept->began_us < oldest->began_us ? kept : oldest;
        }
    }
    if (list->count == 0 ||
        (disks >= STARTS_DISKS_MAX && !is_in_use && list->began_us <= oldest->began_us)) {
        return STARTS_KNOWN;
    }
    if (disks >= STARTS_DISKS_MAX) {
        *oldest = *list;
    } else {
        append(self, list);
    }
    return STARTS_BEGUN;
}

/* `later` continues the kept list. */
static enum starts_news replace(struct starts *kept, const struct starts *later)
{
    if (starts_last_id(kept) == starts_last_id(later)) {
        return starts_reach(kept, later->items[later->count - 1].reached) ? STARTS_FURTHER
                                                                          : STARTS_KNOWN;
    }
    *kept = *later;
    return STARTS_BEGUN;
}

enum starts_news starts_meet(struct starts_seen *self, const struct starts *own)
{
    struct starts *kept = starts_find(self, own->node, &own->disk);
    if (kept == NULL) {
        return add(self, own, true);
    }
    /* The running start may have told a later position on another way, which was faster. */
    bool is_running = !kept->is_contradicted && starts_last_id(kept) == starts_last_id(own);
    return !is_running && starts_is_old(own, kept) ? STARTS_OLD : replace(kept, own);
}

enum starts_news starts_hear(struct starts_seen *self, const struct starts *told)
{
    struct starts *kept = starts_find(self, told->node, &told->disk);
    if (kept == NULL) {
        return add(self, told, false);
    }
    if (kept->is_contradicted || continues(kept, told)) {
        return STARTS_KNOWN;
    }
    if (continues(told, kept)) {
        return told->is_contradicted ? STARTS_KNOWN : replace(kept, told);
    }
    kept->is_contradicted = true;
    return STARTS_CONFLICT;
}

void starts_forget(struct starts_seen *self, struct starts *list)
{
    memmove(list, &self->items[--self->count], sizeof(*list));
}

void starts_release(struct starts_seen *self)
{
    MEM_FREE(self->items);
    self->count = 0;
}

/* --- files --- */

void starts_write_file(const struct starts *lists, size_t count, struct buf *out)
{
    buf_reset(out);
    pb_append_varint(out, STARTS_FILE__VERSION, VERSION);
    for (size_t i = 0; i < count; i++) {
        size_t list = pb_begin(out, STARTS_FILE__LISTS);
        starts_write(&lists[i], out);
        pb_end(out, list);
    }
    uint32_t checksum = crc32c_extend(0, buf_span(out));
    bytes_put_u32(buf_reserve(out, CHECKSUM_BYTES), checksum);
    buf_advance(out, CHECKSUM_BYTES);
}

int starts_read_file(struct span content, struct starts_seen *ret_lists)
{
    struct span item;
    struct starts list;
    *ret_lists = (struct starts_seen){0};
    if (content.size < CHECKSUM_BYTES) {
        return ERR_BAD_FORMAT;
    }
    content.size -= CHECKSUM_BYTES;
    struct starts_file_view file = starts_file_view(content);
    if (crc32c_extend(0, content) != bytes_get_u32(content.data + content.size) ||
        file.version != VERSION) {
        return ERR_BAD_FORMAT;
    }
    while (view_next_bytes(&file.lists, &item)) {
        if (starts_read(item, &list) != 0) {
            starts_release(ret_lists);
            return ERR_BAD_FORMAT;
        }
        append(ret_lists, &list);
    }
    return 0;
}
