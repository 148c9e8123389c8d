/* lists: the lists of streams and of a stream's consumers, with names or with information. Must
 * never fail because an item has just been deleted. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/str.h"

#include "frontd/nats/jetstream/offline.h"
#include "frontd/session/first_partition.h"

enum { NAMES_PAGE = 1024, LIST_PAGE = 256 };
enum { LIST_WAIT_MS = 4000, LOOK_MS = 200 }; /* clients usually wait for 5 s */

struct listing {
    bool has_groups;    /* else streams */
    struct buf matcher; /* empty: all */
    uint64_t offset;
    uint64_t limit;
    uint64_t total;
    unsigned looks;          /* for missing leaders */
    struct span undescribed; /* names, with a space after each */
    struct json_writer items;
    struct json_writer missing; /* the names of those without a leader */
};

static void listing_release(void *state)
{
    struct listing *self = state;
    buf_release(&self->matcher);
    json_writer_release(&self->items);
    json_writer_release(&self->missing);
}

static const struct jet_job job = {sizeof(struct listing), listing_release};

static bool stream_is_listed(const struct jet *jet, const struct catalog_stream *stream,
                             struct span matcher)
{
    struct span subjects = stream_spec_view(stream->spec).subjects;
    bool matches = matcher.size == 0;
    while (!matches && subjects.size != 0) {
        matches = jet_matchers_overlap(str_take(&subjects, ' '), matcher);
    }
    return matches && jet_stream_is_shown(jet, stream);
}

/* The name after this one in the call's list; empty: none. */
static struct span name_after(const struct jet_call *call, const struct listing *self,
                              struct span name)
{
    struct span matcher = buf_span(&self->matcher);
    const struct span none = {0};
    struct catalog *catalog = call->jet->frontd->catalog;
    struct span namespace_ = call->jet->session->namespace_;
    struct span only = session_real_name(call->jet->session, buf_span(&call->stream));
    const struct catalog_stream *stream = NULL;
    if (self->has_groups) {
        const struct catalog_group *group =
            catalog_next_group(catalog, namespace_, name.size != 0 ? only : none, name, only, none);
        return group != NULL ? group->name : none;
    }
    /* if one stream has all these subjects, no other has any */
    struct span owner = matcher.size != 0 ? jet_index_stream(call->jet, matcher, true) : none;
    if (owner.size != 0) {
        stream = catalog_find_stream(catalog, namespace_, owner);
        return name.size == 0 && stream_is_listed(call->jet, stream, matcher) ? owner : none;
    }
    while ((stream = catalog_next_stream(catalog, namespace_, name, none)) != NULL &&
           !stream_is_listed(call->jet, stream, matcher)) {
        name = stream->name;
    }
    return stream != NULL ? stream->name : none;
}

/* The stream that this item of the list is, or belongs to. */
static struct span stream_of(const struct jet_call *call, const struct listing *self,
                             struct span name)
{
    return self->has_groups ? buf_span(&call->stream) : name;
}

/* May a restart or an election soon bring back an item? */
static bool awaits_leader(const struct jet_call *call, const struct listing *self)
{
    bool awaits = false;
    for (struct span name = {0}; (name = name_after(call, self, name)).size != 0;) {
        awaits |= jet_lacks_leader(call->jet, stream_of(call, self, name)) &&
                  !jet_lacks_majority(call->jet, stream_of(call, self, name), LIST_WAIT_MS);
    }
    return awaits;
}

static void page_answer(struct jet_call *call, const struct listing *self)
{
    LOCAL_JSON(out);
    if (json_written(&self->missing).size != 0) {
        JSON_ARRAY (&out, "missing") {
            json_put_part(&out, &self->missing);
        }
    }
    json_put_number(&out, "total", self->total);
    json_put_number(&out, "offset", self->offset);
    json_put_number(&out, "limit", self->limit);
    JSON_ARRAY (&out, self->has_groups ? "consumers" : "streams") {
        json_put_part(&out, &self->items);
    }
    jet_answer(call, &out);
}

/* Add an item, unless it is NULL. Then describe the next one, or answer. */
static void item_take(struct jet_call *call, const struct json_writer *members)
{
    struct listing *self = jet_state(call, &job);
    if (members != NULL) {
        JSON_OBJECT (&self->items, NULL) {
            json_put_part(&self->items, members);
        }
    }
    call->take_item = self->undescribed.size != 0 ? item_take : NULL;
    if (self->undescribed.size == 0) {
        page_answer(call, self);
    } else if (self->has_groups) {
        buf_set(&call->group, str_take(&self->undescribed, ' '));
        jet_consumer_info(call, (struct span){0});
    } else {
        buf_set(&call->stream, str_take(&self->undescribed, ' '));
        jet_stream_info(call, (struct span){0});
    }
}

static void page_begin(struct jet_call *call, struct listing *self, bool has_infos)
{
    LOCAL_BUF(names);
    self->limit = has_infos ? LIST_PAGE : NAMES_PAGE;
    for (struct span name = {0}; (name = name_after(call, self, name)).size != 0;) {
        if (has_infos && jet_lacks_leader(call->jet, stream_of(call, self, name))) {
            jet_name_put(&self->missing, NULL, name, self->has_groups);
            continue; /* clients ask for pages until they have `total` items */
        }
        bool is_on_page = self->total >= self->offset && self->total - self->offset < self->limit;
        if (is_on_page && has_infos) {
            buf_append(&names, name);
            buf_append_byte(&names, ' ');
        } else if (is_on_page) {
            jet_name_put(&self->items, NULL, name, self->has_groups);
        }
        self->total++;
    }
    if (self->total == 0 && self->matcher.size != 0 &&
        call->jet->host->is_isolated(call->jet->client)) {
        jet_refuse(call, JET_NO_STREAM, ""); /* it is sent as "unavailable" */
        return;
    }
    self->undescribed = jet_keep(call, buf_span(&names));
    item_take(call, NULL);
}

/* Returns false after a refusal. */
static bool request_read(struct jet_call *call, struct span json)
{
    struct listing *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    if (!jet_request_read(call, &request, json, "offset subject")) {
        return false;
    }
    struct span subject = jet_text(&request, "subject");
    if (subject.size != 0 && !jet_matcher_append(&self->matcher, subject)) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid subject");
        return false;
    }
    self->has_groups = call->stream.size != 0;
    self->offset = jet_number(&request, "offset");
    return true;
}

void jet_list_names(struct jet_call *call, struct span json)
{
    if (request_read(call, json)) {
        page_begin(call, jet_state(call, &job), false);
    }
}

static void look(struct jet_call *call, const struct gateway_answer *answer)
{
    struct listing *self = jet_state(call, &job);
    (void) answer; /* of a pause */
    if (self->looks++ < LIST_WAIT_MS / LOOK_MS && awaits_leader(call, self)) {
        jet_pause(call, LOOK_MS, look);
    } else {
        page_begin(call, self, true);
    }
}

void jet_list_infos(struct jet_call *call, struct span json)
{
    if (request_read(call, json)) {
        look(call, NULL);
    }
}
