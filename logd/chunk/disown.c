/* disown: takes chunks from their stream for good (chunks_disown). Owns the *leftovers*: chunks
 * with records that are in no list any more, but which a start would find, because their file
 * stays. Must never change a head while a place uses it. */
#include <fcntl.h>

#include "common/base/clock.h"
#include "common/base/invariant.h"
#include "logd/chunk/pack.h"
#include "logd/chunk/private.h"
#include "logd/chunk/stale.h"

enum { SLICE_US = 20000 }; /* after so much work, the loop is left alone for as long */

struct leftovers { /* of one stream; never empty */
    struct uuid stream;
    struct list all;
};

struct leftover {
    struct leftovers *owner;
    struct list of_stream;
    struct list of_file;     /* not linked if the file could not be deleted */
    struct chunk_file *file; /* while `of_file` is linked */
    struct chunk_address address;
    uint64_t last;
};

/* --- the lists --- */

void leftovers_add(const struct uuid *stream, const struct chunk_place *place)
{
    struct hash *streams = place->file->chunks->leftovers;
    struct leftovers *owner = hash_get(streams, uuid_span(stream));
    if (owner == NULL) {
        owner = MEM_NEW(struct leftovers);
        owner->stream = *stream;
        list_init(&owner->all);
        (void) hash_put(streams, uuid_span(&owner->stream), owner); /* it is new */
    }
    struct leftover *item = MEM_NEW(struct leftover);
    *item = (struct leftover){
        .owner = owner, .file = place->file, .address = chunks_address(place), .last = place->last};
    list_push_back(&owner->all, &item->of_stream);
    list_push_back(&place->file->leftovers, &item->of_file);
}

static void leftover_free(struct chunks *chunks, struct leftover *self)
{
    list_remove(&self->of_stream);
    list_remove(&self->of_file);
    if (list_is_empty(&self->owner->all)) {
        mem_free(hash_remove(chunks->leftovers, uuid_span(&self->owner->stream)));
    }
    mem_free(self);
}

void leftovers_leave_file(struct chunk_file *file, bool is_deleted)
{
    LIST_POP_EACH (struct leftover, item, &file->leftovers, of_file) {
        if (is_deleted) {
            leftover_free(file->chunks, item);
        }
    }
}

void leftovers_destroy(struct chunks *chunks)
{
    HASH_EACH (struct leftovers, owner, chunks->leftovers) {
        LIST_EACH (struct leftover, item, &owner->all, of_stream) {
            mem_free(item);
        }
    }
    hash_destroy_all(&chunks->leftovers);
}

void stale_mark_leftovers(struct chunks *self, bool (*counts)(void *ud, const struct uuid *stream),
                          void *ud)
{
    HASH_EACH (struct leftovers, owner, self->leftovers) {
        bool is_counted = counts(ud, &owner->stream);
        LIST_EACH (struct leftover, item, &owner->all, of_stream) {
            if (is_counted && list_is_linked(&item->of_file)) {
                stale_mark(item->file);
            }
        }
    }
    HASH_EACH (const struct place_list, list, self->place_lists) {
        for (size_t i = 0; i < list->count; i++) {
            if (list->places[i].file->has_disowned || list->places[i].file->is_damaged) {
                stale_mark(list->places[i].file);
            }
        }
    }
}

static struct leftover *find_leftover(const struct chunks *self, const struct uuid *stream,
                                      uint64_t from)
{
    struct leftovers *owner = hash_get(self->leftovers, uuid_span(stream));
    if (owner != NULL) {
        LIST_EACH (struct leftover, item, &owner->all, of_stream) {
            if (item->last >= from) {
                return item;
            }
        }
    }
    return NULL;
}

/* --- records that stay --- */

static const struct chunk_place *find_user(const struct place_list *list,
                                           const struct chunk_address *head)
{
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        const struct chunk_place *place = &list->places[i];
        if (place->position == head->position && strcmp(place->file->name, head->file) == 0) {
            return place;
        }
    }
    return NULL;
}

static void on_packed(void *ud)
{
    (void) ud; /* pack_take waits */
}

/* Store the head of an evicted place again, for its records before `end`. */
static int move_head_out(struct chunks *self, const struct uuid *stream,
                         const struct chunk_place *place, uint64_t end)
{
    LOCAL_BUF(head);
    __attribute__((cleanup(chunk_close))) struct chunk chunk = {0};
    int error = chunks_open_head(self, place, &chunk);
    if (error != 0) {
        return error;
    }
    error = chunk_copy_part(&chunk, stream, place->first, end, &head);
    return error != 0 ? error : chunks_add(self, buf_span(&head), 0);
}

/* Store the place's records before `end` in a file of their own. A start or a repair waits for
 * this file, so it may take the reserve. */
static int move_out(struct chunks *self, const struct uuid *stream, const struct chunk_place *place,
                    uint64_t end)
{
    if (places_is_evicted(place->file)) {
        return move_head_out(self, stream, place, end);
    }
    __attribute__((cleanup(pack_destroy))) struct pack *pack =
        pack_new(self, stream, &(struct chunk_options){.stream = *stream}, place->first);
    pack_fill(pack, end, UINT64_MAX);
    int error = pack_start(pack, on_packed, NULL);
    if (error != 0) {
        return error;
    }
    __attribute__((cleanup(slice_release))) struct slice content = {0};
    struct chunk_object object;
    error = pack_take(pack, &content, &object);
    return error != 0 ? error : chunks_add(self, content.bytes, 0);
}

/* --- disowning --- */

/* With O_DSYNC, so that no later process sees the new ID before the disk has it. */
static int overwrite_id(struct chunks *self, struct leftover *item)
{
    const struct fs_ops *ops = self->objects.ops;
    struct uuid id = chunk_disowned_id(&item->owner->stream);
    struct iovec bytes = {id.bytes, sizeof(id.bytes)};
    uint64_t position = item->address.position + CHUNK_STREAM_AT;
    INVARIANT(position % sizeof(id) == 0); /* so it lies in one sector */
    LOCAL_FD(fd, fs_open_file(ops, self->objects.dir_fd, item->address.file, O_WRONLY | O_DSYNC));
    int error = fd >= 0 ? chunk_index_outdate(self->index, item->address.file) : fd;
    if (error == 0) {
        error = fs_pwritev_all(ops, fd, &bytes, 1, position);
    }
    if (error != 0 && fd != ERR_NOT_FOUND) {
        return error;
    }
    if (list_is_linked(&item->of_file)) {
        item->file->has_disowned = true;
    }
    leftover_free(self, item);
    return 0;
}

static bool is_done(const struct chunks *self, const struct uuid *stream, uint64_t from)
{
    return chunks_end(self, stream) <= from && find_leftover(self, stream, from) == NULL;
}

static int step(struct chunks *self, const struct uuid *stream, uint64_t from)
{
    struct place_list *list = places_get(self, stream);
    if (places_delete_file(self)) {
        return 0; /* its leftovers need no other ID */
    }
    if (chunks_end(self, stream) <= from) {
        struct leftover *item = find_leftover(self, stream, from);
        const struct chunk_place *user = find_user(list, &item->address);
        return user != NULL ? move_out(self, stream, user, user->last + 1)
                            : overwrite_id(self, item);
    }
    const struct chunk_place *last = &list->places[list->count - 1];
    if (last->first < from) {
        return move_out(self, stream, last, from);
    }
    if (list->count == 1) {
        chunks_trim(self, stream, UINT64_MAX);
    } else {
        places_remove(self, list, list->count - 1, list->count);
    }
    return 0;
}

int chunks_disown(struct chunks *self, const struct uuid *stream, uint64_t from)
{
    int error = 0;
    while (error == 0 && !is_done(self, stream, from)) {
        uint64_t now_us = clock_now_us();
        if (now_us >= self->disown_until_us + SLICE_US) {
            self->disown_until_us = now_us + SLICE_US;
        } else if (now_us >= self->disown_until_us) {
            return ERR_AGAIN;
        }
        error = step(self, stream, from);
        self->disown_until_us = max_u64(self->disown_until_us, clock_now_us());
    }
    if (error == 0 && self->has_deleted) {
        error = fs_sync_dir(self->objects.ops, self->objects.dir_fd);
        self->has_deleted = error != 0;
    }
    return error;
}
