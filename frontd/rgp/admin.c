/* admin: see the header. This file chooses the partitions, and carries a request out. Owns one
 * struct admin for each request. Must never destroy more than the request's scope says, nor report
 * success unless every partition has succeeded. */
#include "frontd/rgp/admin.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/daemon/freshness.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"
#include "frontd/catalog/peers.h"
#include "frontd/catalog/topic.h"
#include "frontd/rgp/frames.h"
#include "frontd/rgp/kinds.h"
#include "frontd/rgp/list_topics.h"

#define OP(name) RAILGUN__GROUP_CONTROL__OP__##name

enum { FIELD_SCOPE = ENSURE__SCOPE };
_Static_assert(FIELD_SCOPE == DESCRIBE__SCOPE, "all requests have `scope` in one field");
_Static_assert(FIELD_SCOPE == DELETE__SCOPE, "all requests have `scope` in one field");
_Static_assert(FIELD_SCOPE == UNDELETE__SCOPE, "all requests have `scope` in one field");
_Static_assert(FIELD_SCOPE == PURGE__SCOPE, "all requests have `scope` in one field");
_Static_assert(FIELD_SCOPE == LOCK__SCOPE, "all requests have `scope` in one field");
_Static_assert(FIELD_SCOPE == GROUP_CONTROL__SCOPE, "all requests have `scope` in one field");

/* --- reading the request --- */

/* What these requests have in common. */
struct head {
    struct span name;
    struct span group;
    struct span pin; /* stream_id */
    uint32_t scope;
    uint32_t op;
    bool allows_loss;
    bool destroys;
    bool is_for_deleted;   /* it also finds a deleted stream */
    const char *needs_one; /* what makes sense in only one partition; or NULL */
};

static const char *control_needs_one(const struct group_control_view *control)
{
    uint32_t at = start_view(control->to).at;
    return control->op == OP(SEEK)     ? (at == RAILGUN__START__AT__AT_OFFSET ? "an offset" : NULL)
           : control->op > OP(RELEASE) ? "this operation"
           : control->has_range        ? "a range of offsets"
           : control->member != 0      ? "a member's number"
                                       : NULL;
}

/* Ensure, Describe, Delete and Lock begin alike. */
static struct head head_of_kind(uint32_t type, struct span body)
{
    struct describe_view about = describe_view(body);
    struct head self = {.name = about.name, .scope = about.scope};
    if (about.kind == RAILGUN__KIND__KIND_GROUP) {
        self.group = about.group;
    }
    if (about.kind != RAILGUN__KIND__KIND_STREAM && self.group.size == 0) {
        return (struct head){0};
    }
    if (type == BODY(ENSURE)) {
        struct ensure_view ensure = ensure_view(body);
        struct start_view start = start_view(group_spec_view(ensure.group_spec).start);
        self.allows_loss = ensure.allow_data_loss;
        self.needs_one = start.at == RAILGUN__START__AT__AT_OFFSET ? "a start at an offset"
                         : ensure.has_unchanged_since              ? "unchanged_since"
                         : ensure.has_binding_change               ? "binding_change"
                                                                   : NULL;
    } else if (type == BODY(DELETE)) {
        struct delete_view delete = delete_view(body);
        self.pin = delete.stream_id;
        self.allows_loss = delete.allow_data_loss;
        self.destroys = true;
        self.is_for_deleted = delete.now && self.group.size == 0;
    }
    return self;
}

/* The name is empty if the request is about no stream. */
static struct head head_of(uint32_t type, struct span body)
{
    if (type == BODY(GROUP_CONTROL)) {
        struct group_control_view control = group_control_view(body);
        return (struct head){control.stream,
                             control.group,
                             control.stream_id,
                             control.scope,
                             control.op,
                             control.allow_data_loss,
                             .destroys = control.op == OP(SEEK),
                             .needs_one = control_needs_one(&control)};
    }
    if (type == BODY(PURGE)) {
        struct purge_view purge = purge_view(body);
        return (struct head){purge.stream, .pin = purge.stream_id, .scope = purge.scope,
                             .destroys = true, .needs_one = purge.has_before ? "an offset" : NULL};
    }
    if (type == BODY(UNDELETE)) {
        struct undelete_view undelete = undelete_view(body);
        return (struct head){undelete.name, .pin = undelete.stream_id, .scope = undelete.scope,
                             .is_for_deleted = true};
    }
    return head_of_kind(type, body);
}

static uint32_t name_field(uint32_t type)
{
    return type == BODY(GROUP_CONTROL) || type == BODY(PURGE) || type == BODY(UNDELETE)
               ? PURGE__STREAM
               : DESCRIBE__NAME;
}

uint32_t admin_op(const struct admin *self)
{
    return self->type == BODY(GROUP_CONTROL) ? group_control_view(buf_span(&self->body)).op : 0;
}

/* --- helpers for all steps --- */

const struct catalog_stream *admin_stream(const struct admin *self, const struct admin_part *part)
{
    return catalog_find_stream_id(self->errand.session->frontd->catalog, uuid_span(&part->id));
}

const struct catalog_group *admin_model(const struct admin *self)
{
    const struct catalog_group *model = NULL;
    for (size_t i = 0; model == NULL && i < self->count; i++) {
        const struct catalog_stream *stream = admin_stream(self, &self->parts[i]);
        model =
            catalog_find_group(self->errand.session->frontd->catalog, stream, span_of(self->group));
    }
    return model;
}

void admin_describe(struct admin *self, size_t index, bool is_group)
{
    LOCAL_BUF(body);
    errand_ask(&self->errand, index, BODY(DESCRIBE),
               VIEW_WRITE(&body, describe,
                          .kind = is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM,
                          .name = span_of(self->parts[index].name),
                          .group = span_of(is_group ? self->group : "")));
}

/* With `has_acted`, the client must not get an error that says that nothing was done. */
static void pass_error_after(struct admin *self, const char *before, struct span error,
                             bool has_acted)
{
    LOCAL_BUF(body);
    LOCAL_BUF(detail);
    struct error_view view = error_view(error);
    buf_append_text(&detail, before);
    buf_append(&detail, view.detail.size != 0 || before[0] == '\0' ? view.detail : view.text);
    if (has_acted && (view.code == -ERR_NO_QUORUM || view.code == -ERR_OVERLOADED)) {
        answer_error_body(&body, ERR_TIMEOUT, NULL);
    } else {
        pb_append_without(&body, error, ERROR__DETAIL);
    }
    errand_reply(&self->errand, BODY(ERROR), VIEW_WRITE(&body, error, .detail = buf_span(&detail)));
}

void admin_pass_error(struct admin *self, const char *stream, struct span error)
{
    bool is_first = !self->is_whole || strcmp(stream, self->parts[0].name) == 0;
    pass_error_after(self, is_first ? "" : STR_FORMAT(300, "partition '%s': ", stream), error,
                     false);
}

bool admin_has_failed(struct admin *self, int harmless)
{
    for (size_t i = 0; i < self->errand.answer_count; i++) {
        const struct errand_answer *answer = &self->errand.answers[i];
        if (answer->error != 0 && answer->error != harmless) {
            admin_pass_error(self, self->parts[answer->tag].name, buf_span(&answer->body));
            return true;
        }
    }
    return false;
}

/* --- carrying out --- */

/* Append the request as one partition gets it. */
static struct span put_request(const struct admin *self, const struct admin_part *part,
                               struct buf *out)
{
    struct span body = buf_span(&self->body);
    struct span id = uuid_span(&part->id);
    struct span name = span_of(part->name);
    if (self->type == BODY(GROUP_CONTROL)) {
        struct group_control_view control = group_control_view(body);
        struct start_view exact = {.at = RAILGUN__START__AT__AT_OFFSET, .offset = part->target};
        control.stream = name;
        control.stream_id = id;
        if (part->target != 0) { /* records that have arrived since the survey are not skipped */
            control.to_view = &exact;
            control.on_gap = RAILGUN__CONSUME__ON_GAP__GAP_FIRST;
        }
        return group_control_view_write(out, &control);
    }
    if (self->type == BODY(UNDELETE)) {
        char room[NAME_SIZE_MAX];
        struct span as = undelete_view(body).new_name;
        return VIEW_WRITE(out, undelete, .name = name, .stream_id = id,
                          .new_name = as.size != 0 && part->number != 0
                                          ? kafka_partition_name(as, part->number, room)
                                          : as);
    }
    uint32_t pin = self->type == BODY(PURGE)                              ? PURGE__STREAM_ID
                   : self->type == BODY(DELETE) && self->group[0] == '\0' ? DELETE__STREAM_ID
                                                                          : 0;
    pb_append_without(out, body, pin);
    pb_append_bytes(out, name_field(self->type), name);
    if (pin != 0) {
        pb_append_bytes(out, pin, id);
    }
    return buf_span(out);
}

static void ask_part(struct admin *self, size_t index)
{
    LOCAL_BUF(body);
    errand_ask(&self->errand, index, self->type, put_request(self, &self->parts[index], &body));
}

/* Add the answer of one more partition to `answer`. */
static void add_answer(struct admin *self, struct span more)
{
    LOCAL_BUF(sum);
    struct span old = buf_span(&self->answer);
    if (self->type == BODY(PURGE)) {
        VIEW_WRITE(&sum, purge_ok,
                   WITH(purged, purge_ok_view(old).purged + purge_ok_view(more).purged));
    } else if (self->type == BODY(GROUP_CONTROL)) {
        struct group_control_ok_view a = group_control_ok_view(old);
        struct group_control_ok_view b = group_control_ok_view(more);
        VIEW_WRITE(&sum, group_control_ok, WITH(released, a.released + b.released),
                   WITH(changed, a.changed || b.changed));
    } else if (self->type == BODY(DELETE) && old.size != 0) {
        /* A topic can be undeleted as long as all of its partitions can. */
        struct delete_ok_view ok = delete_ok_view(more);
        ok.undelete_until_us = min_u64(ok.undelete_until_us, delete_ok_view(old).undelete_until_us);
        ok.has_undelete_until_us = ok.undelete_until_us != 0;
        (void) delete_ok_view_write(&sum, &ok);
    } else {
        buf_append(&sum, more);
    }
    buf_set(&self->answer, buf_span(&sum));
}

/* Returns false if the client has got an error. `done` partitions have succeeded before. */
static bool take_answers(struct admin *self, size_t done)
{
    const struct errand_answer *failed = NULL;
    const struct errand_answer *missing = NULL; /* a group need not be in all partitions */
    for (size_t i = 0; i < self->errand.answer_count; i++) {
        const struct errand_answer *answer = &self->errand.answers[i];
        if (answer->error == 0) {
            add_answer(self, buf_span(&answer->body));
            done++;
        } else if (answer->error == ERR_NOT_FOUND && self->group[0] != '\0') {
            missing = missing != NULL ? missing : answer;
        } else if (failed == NULL ||
                   (answer->error == ERR_TIMEOUT && failed->error != ERR_TIMEOUT)) {
            failed = answer;
        }
    }
    failed = failed == NULL && done == 0 ? missing : failed;
    if (failed != NULL && done == 0) {
        admin_pass_error(self, self->parts[failed->tag].name, buf_span(&failed->body));
    } else if (failed != NULL) {
        pass_error_after(self,
                         STR_FORMAT(400,
                                    "only %zu of %zu partitions are done, so repeat the request. "
                                    "Partition '%s': ",
                                    done, self->count, self->parts[failed->tag].name),
                         buf_span(&failed->body), true);
    }
    return failed == NULL;
}

static void finish(struct admin *self, size_t done)
{
    /* Each of these answers follows its request in Frame.body. */
    if (take_answers(self, done)) {
        errand_reply(&self->errand, self->type + 1, buf_span(&self->answer));
    }
}

static void all_answered(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (self->is_whole) {
        finish(self, 0);
    } else {
        errand_reply(errand, errand->answers[0].type, buf_span(&errand->answers[0].body));
    }
}

static void first_answered(struct errand *errand)
{
    finish(admin_of(errand), admin_of(errand)->count - 1);
}

static void others_answered(struct errand *errand)
{
    if (take_answers(admin_of(errand), 0)) {
        ask_part(admin_of(errand), 0);
        errand_then(errand, first_answered);
    }
}

void admin_carry_out(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    /* The first stream makes the topic. It comes last, so that a failed request can be repeated. */
    bool ends_with_first = self->is_whole && self->group[0] == '\0' &&
                           (self->type == BODY(DELETE) || self->type == BODY(UNDELETE));
    for (size_t i = ends_with_first; i < self->count; i++) {
        ask_part(self, i);
    }
    errand_then(errand, self->type == BODY(DESCRIBE) ? admin_sum
                        : ends_with_first            ? others_answered
                                                     : all_answered);
}

/* --- choosing the partitions --- */

static void release(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->parts[i].name);
        buf_release(&self->parts[i].stream);
        buf_release(&self->parts[i].group);
        buf_release(&self->parts[i].groups);
    }
    mem_free(self->parts);
    mem_free(self->group);
    buf_erase(&self->body);
    buf_release(&self->answer);
}

/* Find the deleted stream of each partition. Returns false if one has several. */
static bool find_deleted(const struct session *session, const struct listed_topic *topic,
                         const struct catalog_stream **streams)
{
    const struct catalog_stream *each;
    for (size_t at = 0; (each = catalog_next_deleted(session->frontd->catalog, &at)) != NULL;) {
        struct span name;
        int64_t number = kafka_partition_in(each->name, each->spec, &name);
        if (number >= topic->count || !span_equal(name, topic->name) ||
            !span_equal(each->namespace_, session->namespace_)) {
            continue;
        }
        if (streams[number] != NULL) {
            return false;
        }
        streams[number] = each;
    }
    return true;
}

/* `topic` is NULL for the stream alone. Returns why the request is refused, or NULL. */
static const char *choose(struct admin *self, const struct session *session,
                          const struct catalog_stream *stream, const struct listed_topic *topic)
{
    struct catalog *catalog = session->frontd->catalog;
    const struct list_topics topics = {session, catalog, .namespace_ = session->namespace_};
    uint32_t count = topic != NULL ? topic->count : 1;
    const struct catalog_stream **streams = MEM_NEW_ARRAY(count, const struct catalog_stream *);
    bool is_clear =
        topic == NULL || stream->deleted_us == 0 || find_deleted(session, topic, streams);
    self->parts = MEM_NEW_ARRAY(count, struct admin_part);
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_stream *each = i == 0 ? stream
                                            : stream->deleted_us != 0
                                                ? streams[i]
                                                : list_topics_partition(&topics, topic, i);
        if (each != NULL) {
            self->parts[self->count++] = (struct admin_part){
                mem_text(each->name.data, each->name.size), each->id, i,
                .has_group = each->deleted_us == 0 &&
                             catalog_find_group(catalog, each, span_of(self->group)) != NULL};
        }
    }
    mem_free((void *) streams);
    return is_clear ? NULL
                    : "several topics of this name were deleted: choose one with `adminctl stream "
                      "undelete --id` or `adminctl stream delete --now --id`";
}

/* Why undeleting these partitions would mix two topics, or split one; NULL: it would not. */
static const char *undelete_problem(const struct admin *self, const struct session *session,
                                    const struct listed_topic *topic)
{
    char room[NAME_SIZE_MAX];
    struct span as = undelete_view(buf_span(&self->body)).new_name;
    for (uint32_t i = 0, at = 0; i < topic->count; i++) {
        bool is_chosen = at < self->count && self->parts[at].number == i;
        struct span name = is_chosen && as.size != 0 ? as : topic->name;
        bool lives = session_stream(session, kafka_partition_name(name, i, room)) != NULL;
        at += is_chosen;
        if (lives && is_chosen) {
            return "another stream has the name of one of the topic's partitions: give a new name";
        }
        if (lives && as.size != 0) {
            return "some partitions of the topic are not deleted, so it cannot get a new name";
        }
    }
    return NULL;
}

/* Check that the client may change each partition, before any is changed. Returns a frame
 * result. */
static int check_parts(struct admin *self, struct session *session, const struct frame_view *view)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < self->count; i++) {
        LOCAL_SECRET(body);
        struct frame_view one = {view->channel, view->corr, self->type,
                                 put_request(self, &self->parts[i], &body)};
        result = frame_admit(session, &one, frame_kind_of(&one));
        const struct catalog_stream *stream = session_stream(session, span_of(self->parts[i].name));
        const char *problem = result == 0 && stream != NULL
                                  ? admin_kafka_problem(session, self->type, admin_op(self), stream,
                                                        span_of(self->group))
                                  : NULL;
        if (problem != NULL) {
            result = frame_refuse(session, view, ERR_DIFFERS, problem);
        }
    }
    return result;
}

/* Check that the request may cover all `count` partitions. Returns 0 or FRAME_ANSWERED. */
static int check_scope(struct session *session, const struct frame_view *view,
                       const struct head *head, uint32_t count)
{
    const char *name = STR_ESCAPE(NAME_SIZE_MAX + 1, head->name);
    if (head->needs_one != NULL) {
        return frame_refuse(
            session, view, ERR_BAD_REQUEST,
            STR_FORMAT(1024,
                       "'%s' has %u partitions, and %s needs one of them: name it as %s._p0 to "
                       "%s._p%u",
                       name, count, head->needs_one, name, name, count - 1));
    }
    if (head->destroys && head->scope != RAILGUN__SCOPE__SCOPE_ALL) {
        return frame_refuse(
            session, view, ERR_BAD_REQUEST,
            STR_FORMAT(1024,
                       "'%s' has %u partitions, and this cannot be undone: set all_partitions, or "
                       "name one of them as %s._p0 to %s._p%u",
                       name, count, name, name, count - 1));
    }
    return 0;
}

static errand_step_fn *first_step(const struct admin *self, const struct catalog_stream *stream)
{
    uint32_t op = admin_op(self);
    if (self->type == BODY(ENSURE)) {
        return admin_ensure;
    }
    if (self->is_preview ||
        (!self->allows_loss && self->group[0] != '\0' && admin_may_lose(self->type, op, stream))) {
        return admin_survey;
    }
    return op == OP(SEEK) || op == OP(PAUSE) ? admin_prepare : admin_carry_out;
}

static struct listed_topic topic_of(const struct session *session,
                                    const struct catalog_stream *stream)
{
    const struct list_topics topics = {session, session->frontd->catalog,
                                       .namespace_ = session->namespace_};
    return list_topics_find(&topics, stream);
}

/* `view` is the client's frame. `request` is the same, or the request in a Preview. */
static int begin(struct session *session, const struct frame_view *view,
                 const struct frame_view *request, const struct head *head,
                 const struct catalog_stream *stream)
{
    struct listed_topic topic = topic_of(session, stream);
    bool is_whole = head->scope != 0 && topic.count > 1 && topic.partition == 0;
    if (head->pin.size != 0 && !span_equal(head->pin, uuid_span(&stream->id))) {
        int result = frame_await_leader(session, view); /* the client may know a newer stream */
        return result != 0 ? result : frame_refuse(session, view, ERR_STREAM_CHANGED, NULL);
    }
    if (is_whole && check_scope(session, view, head, topic.count) != 0) {
        return FRAME_ANSWERED;
    }
    LOCAL_SECRET(unnamed);
    struct admin *self = MEM_NEW(struct admin);
    *self = (struct admin){.type = request->field,
                           .group = mem_text(head->group.data, head->group.size),
                           .is_whole = is_whole,
                           .is_in_topic = topic.count > 1,
                           .is_preview = view != request,
                           .allows_loss = head->allows_loss};
    pb_append_without(&unnamed, request->body, name_field(self->type));
    pb_append_without(&self->body, buf_span(&unnamed), FIELD_SCOPE);
    const char *problem = choose(self, session, stream, is_whole ? &topic : NULL);
    if (is_whole && head->op == OP(SEEK) && self->count < topic.count) {
        problem = "a partition is deleted, and would come back with its old position: undelete it "
                  "first, or seek in each of the others";
    }
    int error = ERR_BAD_REQUEST;
    if (problem == NULL && is_whole && self->type == BODY(UNDELETE)) {
        problem = undelete_problem(self, session, &topic);
        error = ERR_STREAM_CHANGED;
    }
    int result = problem != NULL ? frame_refuse(session, view, error, problem)
                                 : check_parts(self, session, view);
    if (result == 0) {
        result = errand_begin(&self->errand, session, view, first_step(self, stream), release);
    }
    if (result != 0) {
        release(&self->errand);
        mem_free(self);
    }
    return result;
}

/* Only what the request may remove makes an Ensure destroy something. */
static bool ensure_destroys(const struct head *head, struct span body)
{
    return head->allows_loss && ensure_view(body).mode != RAILGUN__ENSURE__MODE__MODE_CHECK;
}

static bool is_pushd(const struct session *session)
{
    return session->is_owner && span_begins_with(span_of(session->client), span_of("pushd"));
}

static bool needs_errand(const struct session *session, uint32_t type, const struct head *head,
                         const struct catalog_stream *stream)
{
    struct listed_topic topic = topic_of(session, stream);
    if (type == BODY(GROUP_CONTROL) && stream_spec_view(stream->spec).restoring) {
        return false; /* a restore seeks to a saved position in one stream */
    }
    if (topic.count > 1 && head->scope != 0 && topic.partition == 0) {
        return true;
    }
    if (head->group.size == 0 || stream->deleted_us != 0) {
        return false;
    }
    return (topic.count > 1 && head->op == OP(PAUSE)) ||
           (!head->allows_loss && admin_may_lose(type, head->op, stream)) ||
           admin_kafka_problem(session, type, head->op, stream, head->group) != NULL;
}

/* The deleted stream that an Undelete names by its ID, or else the last one of the name. */
static const struct catalog_stream *deleted_stream_of(const struct session *session, uint32_t type,
                                                      const struct head *head)
{
    const struct catalog *catalog = session->frontd->catalog;
    if (type == BODY(UNDELETE) && head->pin.size != 0) {
        WALK_EACH (const struct catalog_stream, each, catalog_next_deleted, catalog) {
            if (span_equal(head->pin, uuid_span(&each->id)) && span_equal(each->name, head->name) &&
                span_equal(each->namespace_, session->namespace_)) {
                return each;
            }
        }
    }
    return catalog_find_deleted(catalog, session->namespace_, head->name);
}

int admin_await_catalog(struct session *session, const struct frame_view *view)
{
    const struct frontd *frontd = session->frontd;
    /* On a lone node, a command ends only when each frontd has its change, or knows of its lack. */
    bool is_current = frontd->peers->node_count > 1 ? barrier_has_lease(frontd->barrier)
                                                    : !freshness_is_stuck(frontd->freshness);
    if (is_current || view->field == BODY(DESCRIBE) ||
        (view->field == BODY(GROUP_CONTROL) &&
         group_control_view(view->body).op == OP(SET_FLOOR))) {
        return 0;
    }
    bool needs_only_logd = view->field == BODY(PURGE) || view->field == BODY(GROUP_CONTROL) ||
                           view->field == BODY(PREVIEW);
    return needs_only_logd ? frame_await_leader_briefly(session)
                           : frame_await_leader(session, view);
}

int admin_take(struct session *session, const struct frame_view *view)
{
    const struct frontd *frontd = session->frontd;
    /* pushd always means one stream, and seeks to where a receiver says that it has got to. */
    if (session->is_on_errand || session->has_marked_corrs || session->mirror != NULL ||
        is_pushd(session)) {
        return 0;
    }
    int result = admin_await_catalog(session, view);
    if (result != 0) {
        return result;
    }
    struct head head = head_of(view->field, view->body);
    bool is_known = catalog_is_known(frontd->catalog);
    if (!is_known && (head.scope != 0 || (view->field == BODY(DELETE) && head.group.size != 0))) {
        return frame_await_catalog(session, view);
    }
    const struct catalog_stream *stream =
        view->field != BODY(UNDELETE) ? session_stream(session, head.name) : NULL;
    if (stream == NULL && head.is_for_deleted) {
        stream = deleted_stream_of(session, view->field, &head);
    }
    if (stream == NULL || !needs_errand(session, view->field, &head, stream)) {
        return 0;
    }
    /* Only now is it worth checking all bytes. The usual handler refuses malformed ones. */
    if (scan_check(view->body,
                   protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, view->field)
                       ->descriptor,
                   NULL) != 0) {
        return 0;
    }
    head.destroys |= view->field == BODY(ENSURE) && ensure_destroys(&head, view->body);
    result = begin(session, view, view, &head, stream);
    return result != 0 ? result : FRAME_ANSWERED; /* the errand answers */
}

int handle_preview(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    (void) frame;
    const struct catalog_stream *stream = NULL;
    struct preview_view all = preview_view(view->body);
    struct frame_view request = {view->channel, view->corr, BODY(ENSURE), all.ensure};
    if (all.has_delete_) {
        request = (struct frame_view){view->channel, view->corr, BODY(DELETE), all.delete_};
    } else if (all.has_purge) {
        request = (struct frame_view){view->channel, view->corr, BODY(PURGE), all.purge};
    } else if (all.has_group_control) {
        request =
            (struct frame_view){view->channel, view->corr, BODY(GROUP_CONTROL), all.group_control};
    }
    struct head head = head_of(request.field, request.body);
    if (all.has_ensure + all.has_delete_ + all.has_purge + all.has_group_control != 1 ||
        head.name.size == 0 || (all.has_group_control && head.op != OP(SEEK))) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "give one Ensure, Delete, Purge or seek of a stream or a group");
    }
    struct span real = topic_real_name(self->frontd->catalog, self->namespace_, head.name);
    if (real.size != head.name.size) {
        head.name = real;
        head.scope = RAILGUN__SCOPE__SCOPE_STREAM;
    }
    LOCAL_SECRET(named);
    pb_append_without(&named, request.body, name_field(request.field));
    pb_append_bytes(&named, name_field(request.field), head.name);
    request.body = buf_span(&named);
    head.destroys |= all.has_ensure && ensure_destroys(&head, request.body);
    int result = frame_admit(self, &request, frame_kind_of(&request));
    if (result == 0) {
        result = admin_await_catalog(self, view);
    }
    if (result == 0) {
        result = session_find_stream(self, view, head.name, head.pin, ERR_NOT_FOUND, &stream);
    }
    const struct catalog_group *group = NULL;
    if (result == 0) {
        result = session_find_any_group(self, stream, head.group, &group);
    }
    return result == 0 ? begin(self, view, &request, &head, stream) : result;
}
