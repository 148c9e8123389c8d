#include "tests/unit/logd/depot.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

void depot_tell(const struct depot *depot, bool works)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, TIER_STATE__IS_SET, 1);
    pb_append_varint(&meta, TIER_STATE__WORKS, works);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_TIER_STATE, .meta = buf_span(&meta)};
    ck_assert_int_eq(bus_event(depot->link, &out), 0);
}

static void on_up(void *ud, struct bus_link *link)
{
    struct depot *depot = ud;
    depot->link = link;
    depot_tell(depot, true);
}

static void on_down(void *ud, struct bus_link *link)
{
    struct depot *depot = ud;
    (void) link;
    depot->link = NULL;
}

/* The number of the first object whose name is not before this one. */
static size_t find(const struct depot *depot, const char *name)
{
    size_t i = 0;
    while (i < depot->count && strcmp(depot->objects[i].name, name) < 0) {
        i++;
    }
    return i;
}

void depot_put(struct depot *depot, const char *name, struct span content)
{
    size_t i = find(depot, name);
    ck_assert(i == depot->count || strcmp(depot->objects[i].name, name) != 0);
    depot->objects = mem_resize(depot->objects, depot->count + 1, sizeof(*depot->objects));
    memmove(&depot->objects[i + 1], &depot->objects[i],
            (depot->count - i) * sizeof(*depot->objects));
    depot->objects[i] = (struct depot_object){.name = mem_new(strlen(name) + 1)};
    memcpy(depot->objects[i].name, name, strlen(name) + 1);
    buf_append(&depot->objects[i].content, content);
    depot->count++;
}

void depot_drop(struct depot *depot, size_t i)
{
    mem_free(depot->objects[i].name);
    buf_release(&depot->objects[i].content);
    depot->count--;
    memmove(&depot->objects[i], &depot->objects[i + 1],
            (depot->count - i) * sizeof(*depot->objects));
}

static int take_put(struct depot *depot, const char *name, struct span content)
{
    depot->puts++;
    if (depot->refuses_puts || (depot->fail_put != 0 && --depot->fail_put == 0)) {
        return ERR_TIER_UNAVAILABLE;
    }
    depot_put(depot, name, content);
    struct buf *stored = &depot->objects[find(depot, name)].content;
    if (depot->damage_put != 0 && --depot->damage_put == 0) {
        stored->data[stored->size / 2] ^= 1;
    }
    if (depot->lose_put != 0 && --depot->lose_put == 0) {
        return ERR_TIER_UNAVAILABLE;
    }
    return 0;
}

static int take_get(struct depot *depot, const char *name, struct span meta, struct slice *body)
{
    uint64_t position = pb_find_varint(meta, TIER_GET__POSITION);
    uint64_t size = pb_find_varint(meta, TIER_GET__SIZE);
    size_t i = find(depot, name);
    depot->gets++;
    depot->parts += position != 0;
    if (depot->fail_get != 0 && --depot->fail_get == 0) {
        return ERR_TIER_UNAVAILABLE;
    }
    if (i == depot->count || strcmp(depot->objects[i].name, name) != 0 ||
        depot->objects[i].is_only_listed) {
        return ERR_NOT_FOUND;
    }
    struct span content = buf_span(&depot->objects[i].content);
    position = position < content.size ? position : content.size;
    size = size != 0 && size < content.size - position ? size : content.size - position;
    struct payload *copy = payload_copy(span_make(content.data + position, size));
    ck_assert_ptr_nonnull(copy);
    if (depot->damage_get != 0 && --depot->damage_get == 0 && size != 0) {
        payload_data(copy)[size - 1] ^= 1;
    }
    *body = (struct slice){copy, payload_span(copy)};
    return 0;
}

static void take_list(struct depot *depot, struct span meta, struct buf *out)
{
    struct span folder = pb_find_bytes(meta, TIER_LIST__PREFIX);
    struct span after = pb_find_bytes(meta, TIER_LIST__AFTER);
    uint64_t limit = pb_find_varint(meta, TIER_LIST__LIMIT);
    depot->sweeps += span_is(folder, "r/");
    depot->cleans += pb_find_varint(meta, TIER_LIST__CLEAN) != 0;
    struct buf name CLOSED_BY(buf_release) = {0};
    buf_append(&name, after);
    for (size_t i = find(depot, buf_text(&name)); i < depot->count; i++) {
        const char *found = depot->objects[i].name;
        if (strncmp(found, (const char *) folder.data, folder.size) == 0 &&
            strcmp(found, buf_text(&name)) != 0) {
            if (limit-- == 0) {
                pb_append_varint(out, TIER_LIST_OK__MORE, 1);
                break;
            }
            size_t object = pb_begin(out, TIER_LIST_OK__OBJECTS);
            pb_append_bytes(out, TIER_OBJECT__NAME, span_of(found));
            pb_append_varint(out, TIER_OBJECT__SIZE, depot->objects[i].content.size);
            pb_end(out, object);
        }
    }
}

static void on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct depot *depot = ud;
    struct buf name CLOSED_BY(buf_release) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct slice body CLOSED_BY(slice_release) = {0};
    int error = 0;
    (void) link;
    buf_append(&name, pb_find_bytes(message->meta, TIER_OBJECT__NAME));
    depot->lists += message->type == RAILGUN__BUS_TYPE__BUS_TIER_LIST;
    if (depot->is_down || (depot->fail_any != 0 && --depot->fail_any == 0)) {
        error = ERR_TIER_UNAVAILABLE;
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_PUT) {
        error = take_put(depot, buf_text(&name), message->body.bytes);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_GET) {
        error = take_get(depot, buf_text(&name), message->meta, &body);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_LIST) {
        take_list(depot, message->meta, &meta);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_TIER_UNCACHE) {
        depot->uncaches++;
    } else {
        ck_assert_int_eq(message->type, RAILGUN__BUS_TYPE__BUS_TIER_DELETE);
        size_t i = find(depot, buf_text(&name));
        depot->deletes++;
        if (i < depot->count && strcmp(depot->objects[i].name, buf_text(&name)) == 0) {
            depot_drop(depot, i);
        }
        if (depot->keeps_quiet) {
            return;
        }
    }
    struct bus_outgoing out = {
        .type = message->type, .status = error, .meta = buf_span(&meta), .body = body};
    ck_assert_int_eq(bus_reply(depot->bus, message->ticket, &out), 0);
}

void depot_open(struct depot *depot, struct node *node)
{
    char run_dir[400];
    (void) snprintf(run_dir, sizeof(run_dir), "%s/run", node->folder);
    struct bus_options options = {.run_dir = run_dir, .name = "tierd-0"};
    struct bus_handlers handlers = {on_up, on_down, on_message, NULL, depot, NULL};
    ck_assert_int_eq(bus_open(&options, node->loop, &handlers, &depot->bus), 0);
    ck_assert_int_eq(bus_bind(depot->bus), 0);
}

void depot_close(struct depot *depot)
{
    bus_close(&depot->bus);
}

void depot_end(struct depot *depot)
{
    while (depot->count != 0) {
        depot_drop(depot, depot->count - 1);
    }
    mem_free(depot->objects);
}
