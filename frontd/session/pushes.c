/* pushes: see the header. Owns nothing. */
#include "frontd/session/pushes.h"

#include "common/access/guest_rules.h"
#include "common/base/err.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/daemon/freshness.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/cut_url.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/push_secret.h"
#include "common/wire/scan.h"

#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/session/mirrors.h"

#define PUSHES_UNSERVED "unserved" /* the state of a push that no pushd has ever joined */

enum { PAGE_ENTRIES_MAX = 250, PAGE_BYTES = 1 << 20 };

static struct span push_of(const struct catalog_group *group)
{
    return group != NULL ? group_spec_view(group->spec).push : (struct span){0};
}

bool pushes_is_in_spec(struct span group_spec)
{
    return group_spec_view(group_spec).push.size != 0;
}

bool pushes_posts_batches(const struct catalog_group *group)
{
    return push_of(group).size != 0 &&
           push_spec_view(push_of(group)).format == RAILGUN__PUSH_SPEC__FORMAT__FORMAT_BATCH;
}

/* --- rights --- */

static bool may_read(struct named_rules rules, uint32_t verbs, struct span stream,
                     struct span group)
{
    struct rules_wish sub = {ACCESS_SUB, RULES_STREAM, stream, {0}};
    struct rules_wish consume = {ACCESS_CONSUME, RULES_STREAM, stream, group};
    return named_rules_allow(rules, verbs, &sub, NULL) ||
           named_rules_allow(rules, verbs, &consume, NULL);
}

static bool maker_may_read(const struct frontd *frontd, struct span namespace_,
                           const struct catalog_group *group)
{
    struct push_spec_view push = push_spec_view(push_of(group));
    if (push.maker.size == 0) {
        return true; /* a program on a node's machine has no user that could change */
    }
    const Railgun__User *user = users_find(catalog_users(frontd->catalog), push.maker);
    if (user == NULL || user->created_us != push.maker_created_us) {
        return false; /* deleted; somebody else may have the name now */
    }
    struct rights rights = rights_in_namespace(catalog_users(frontd->catalog), user, namespace_);
    bool may = may_read((struct named_rules){rights.rules, frontd->catalog, namespace_, false},
                        rights.verbs, group->stream, group->name);
    rights_release(&rights);
    return may;
}

/* Why a push must not be served, as its state; NULL: it may. */
static const char *obstacle(const struct frontd *frontd, struct span namespace_,
                            const struct catalog_group *group)
{
    const struct catalog_stream *stream =
        catalog_find_stream(frontd->catalog, namespace_, group->stream);
    struct stream_spec_view spec = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    if (spec.frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES ||
        (spec.copy_of.size != 0 && group_spec_view(group->spec).copied)) {
        return "paused";
    }
    if (catalog_group_view(group->message).push_secret.size == 0) {
        return "no_secret";
    }
    if (catalog_mode(frontd->catalog)->is_on_hold || spec.awaits.size != 0) {
        return "paused";
    }
    return maker_may_read(frontd, namespace_, group) ? NULL : "denied";
}

/* Would the request send the records elsewhere, or make the receiver refuse them? */
static bool is_redirection(const struct catalog_group *group, const Railgun__Ensure *ensure)
{
    const Railgun__PushSpec *push = ensure->group_spec->push;
    struct push_spec_view current = push_spec_view(push_of(group));
    return group != NULL && ensure->version > group->version &&
           ensure->mode != RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY &&
           (push->secret != NULL || push->old_secret != NULL || push->headers != NULL ||
            !span_equal(span_of_field(push->url), current.url) ||
            (push->has_format && (uint64_t) push->format != current.format));
}

int pushes_check_ensure(struct session *session, const struct frame_view *view,
                        const Railgun__Ensure *ensure)
{
    const struct frontd *frontd = session->frontd;
    const Railgun__PushSpec *push = ensure->group_spec->push;
    struct rules_wish wish = {ACCESS_SUB, RULES_STREAM, span_of_field(ensure->name),
                              span_of_field(ensure->group)};
    if (!catalog_is_known(frontd->catalog)) {
        return frame_refuse(session, view, ERR_NO_QUORUM, "raftd is not reachable");
    }
    if (span_of_field(push->url).size == 0) {
        return frame_refuse(session, view, ERR_BAD_CONFIG,
                            "push.url: needed with each other field of a push");
    }
    if (url_is_cut(span_of(push->url))) {
        return frame_refuse(session, view, session->mirror != NULL ? ERR_BAD_CONFIG : ERR_DENIED,
                            "push.url: it is cut after the host, because the user who read it "
                            "lacks the right manage for the push");
    }
    const struct catalog_stream *stream = session_stream(session, wish.name);
    const struct catalog_group *group = catalog_find_group(frontd->catalog, stream, wish.group);
    /* A restore makes a push without a secret, which reads nothing. */
    bool is_inert = push->secret == NULL && ensure->mode == RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY;
    if (!is_inert &&
        !may_read(named_rules_of(session), session->who.verbs, wish.name, wish.group)) {
        return auth_refuse(session, view, &wish, "the maker of a push needs sub or consume for it");
    }
    wish.verb = ACCESS_MANAGE;
    if (!is_redirection(group, ensure) || auth_may(session, &wish)) {
        return 0;
    }
    return auth_refuse(session, view, &wish,
                       "another URL, format, secret or header of a push needs manage");
}

void pushes_pack_ensure(const struct session *session, const Railgun__Ensure *ensure,
                        struct buf *out)
{
    char nobody[] = "";
    Railgun__Ensure copy = *ensure;
    Railgun__GroupSpec spec = *ensure->group_spec;
    Railgun__PushSpec push = *spec.push;
    const Railgun__User *user =
        users_find(catalog_users(session->frontd->catalog), span_of_field(session->who.user));
    push.maker = session->who.user != NULL ? session->who.user : nobody;
    push.has_maker_created_us = true;
    push.maker_created_us = user != NULL ? user->created_us : 0;
    spec.push = &push;
    copy.group_spec = &spec;
    scan_pack(out, &copy.base);
}

bool pushes_allow_member(const struct session *session, const struct catalog_stream *stream,
                         const struct catalog_group *group, struct span consumer)
{
    /* pushd names the group's ID. So it never joins, or creates, a later group of the same name. */
    if (!session->is_owner || !span_begins_with(consumer, span_of("pushd:"))) {
        return push_of(group).size == 0;
    }
    if (push_of(group).size == 0) {
        return false;
    }
    const char *name = STR_FORMAT(40, "pushd:group=%" PRIu64 "@", group->group_id);
    return span_begins_with(consumer, span_of(name)) &&
           obstacle(session->frontd, stream->namespace_, group) == NULL;
}

/* --- descriptions --- */

void pushes_append_info(const struct frontd *frontd, const struct catalog_stream *stream,
                        const struct catalog_group *group, struct buf *out)
{
    if (push_of(group).size == 0) {
        return;
    }
    const char *state = obstacle(frontd, stream->namespace_, group);
    struct catalog_group_view entry = catalog_group_view(group->message);
    uint32_t secrets = entry.push_secret.size != 0;
    secrets += entry.push_old_secret.size != 0;
    VIEW_WRITE(out, group_info, .push_state = span_of_field(state), WITH(push_secrets, secrets));
    const char *comma = "";
    size_t names = pb_begin(out, GROUP_INFO__PUSH_HEADERS);
    for (struct span name, value; push_headers_next(&entry.push_headers, &name, &value);
         comma = ", ") {
        buf_append_text(out, comma);
        buf_append(out, name);
    }
    pb_end(out, names);
}

void pushes_finish_info(const struct session *session, struct span numbers, size_t start,
                        struct buf *out)
{
    struct group_info_view whole = group_info_view(span_make(out->data + start, out->size - start));
    struct group_info_view of_logd = group_info_view(numbers);
    bool is_unserved = pushes_is_in_spec(whole.spec) && whole.push_state.size == 0;
    if (of_logd.push_answer.size != 0 &&
        may_read(named_rules_of(session), session->who.verbs, whole.stream, whole.name)) {
        size_t error = pb_begin(out, GROUP_INFO__PUSH_ERROR); /* the last value of a field counts */
        buf_append(out, of_logd.push_error);
        buf_append_text(out, "; it said: ");
        buf_append(out, of_logd.push_answer);
        pb_end(out, error);
    }
    if (is_unserved) {
        pb_append_bytes(out, GROUP_INFO__PUSH_STATE, span_of(PUSHES_UNSERVED));
    }
}

void pushes_append_item(const struct frontd *frontd, struct span namespace_,
                        const struct catalog_group *group, struct buf *out)
{
    if (push_of(group).size == 0) {
        return;
    }
    VIEW_WRITE(out, list_item, WITH(push_url, push_spec_view(push_of(group)).url),
               .push_state = span_of_field(obstacle(frontd, namespace_, group)));
}

void pushes_finish_item(struct span own, size_t start, struct buf *out)
{
    struct span whole = span_make(out->data + start, out->size - start);
    struct span state = list_item_view(own).push_state;
    bool has_numbers = whole.size > own.size;
    if (state.size != 0) {
        pb_append_bytes(out, LIST_ITEM__PUSH_STATE, state); /* the last value of a field counts */
    } else if (has_numbers && list_item_view(own).push_url.size != 0 &&
               list_item_view(whole).push_state.size == 0) {
        pb_append_bytes(out, LIST_ITEM__PUSH_STATE, span_of(PUSHES_UNSERVED));
    }
}

/* --- for pushd --- */

struct found {
    const struct catalog_stream *stream;
    const struct catalog_group *group;
};

static int found_compare(const void *a, const void *b)
{
    uint64_t left = ((const struct found *) a)->group->group_id;
    uint64_t right = ((const struct found *) b)->group->group_id;
    return left < right ? -1 : left > right;
}

static void entry_append(struct buf *out, struct found push)
{
    struct catalog_group_view group = catalog_group_view(push.group->message);
    struct catalog_repair_view repair =
        catalog_repair_view(catalog_stream_view(push.stream->message).repair);
    struct push_entry_view entry = {
        WITH(group_id, push.group->group_id),
        WITH(namespace_, push.stream->namespace_),
        WITH(stream, push.stream->name),
        WITH(stream_id, uuid_span(&push.stream->id)),
        WITH(name, push.group->name),
        WITH(spec, push.group->spec),
        WITH(secret, group.push_secret),
        WITH(old_secret, group.push_old_secret),
        WITH(headers, group.push_headers),
        WITH(repairs, repair.count),
        WITH(lost_from, repair.lost_from),
        WITH(restored_end, stream_spec_view(push.stream->spec).restored_end),
    };
    VIEW_WRITE(out, push_page, .entries_view = &entry);
}

static void entries_append(const struct frontd *frontd, uint64_t after, struct buf *out)
{
    struct found *all = NULL;
    struct found one;
    size_t count = 0;
    size_t capacity = 0;
    size_t listed = 0;
    for (size_t at = 0;
         (one.group = catalog_walk_pushes(frontd->catalog, &at, &one.stream)) != NULL;) {
        if (one.group->group_id > after && push_of(one.group).size != 0) {
            MEM_GROW(all, count, capacity, 16);
            all[count++] = one;
        }
    }
    sort_items(all, count, sizeof(*all), found_compare);
    for (size_t i = 0; i < count; i++) {
        if (listed == PAGE_ENTRIES_MAX || out->size >= PAGE_BYTES) {
            pb_append_varint(out, PUSH_PAGE__MORE, 1);
            break;
        }
        if (obstacle(frontd, all[i].stream->namespace_, all[i].group) == NULL) {
            entry_append(out, all[i]);
            listed++;
        }
    }
    mem_free(all);
}

int pushes_answer_pushd(struct session *session, const struct frame_view *view,
                        const Railgun__PushQuery *query)
{
    const struct frontd *frontd = session->frontd;
    if (!session->is_owner) {
        return frame_refuse(session, view, ERR_DENIED, "to_serve: only for pushd");
    }
    union address listens = {0};
    socklen_t size = 0;
    LOCAL_SECRET(body);
    /* URLs and makers may have changed: leave all pushes to the nodes that know it. */
    bool is_outdated = freshness_is_stuck(frontd->freshness) || auth_is_unconfirmed(frontd);
    uint64_t revision = is_outdated ? 0 : catalog_revision(frontd->catalog);
    size_t page = pb_begin(&body, LIST_OK__TO_SERVE);
    VIEW_WRITE(&body, push_page, WITH(revision, revision),
               WITH(only_loopback,
                    address_parse(frontd->settings->listen_address, 0, &listens, &size) == 0 &&
                        address_is_loopback(&listens)));
    if (!is_outdated && query->revision != revision) {
        entries_append(frontd, query->after, &body);
        if (query->after == 0) {
            mirrors_append(frontd->catalog, &body);
        }
    }
    pb_end(&body, page);
    return session_reply(session, view, RAILGUN__FRAME__BODY_LIST_OK, buf_span(&body));
}
