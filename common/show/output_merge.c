/* output_merge: see the header. */
#include "common/show/output_merge.h"

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/output_tree.h"

enum { MEMBERS_MAX = 128 };

/* One member, in all parts that have it. */
struct merged {
    const struct node *first;
    uint64_t sum;
    bool is_topic;
    bool is_id;
    bool is_sum;
    bool differs;
};

static bool is_nested(const struct node *node)
{
    return node->type == NODE_OBJECT || node->type == NODE_LIST;
}

static const struct node *first_of(const struct output *part)
{
    return part != NULL ? part->root->first : NULL;
}

static bool are_equal(const struct node *a, const struct node *b)
{
    bool is_equal =
        a->type == b->type && a->children == b->children && span_equal(a->text, b->text);
    for (a = a->first, b = b->first; is_equal && a != NULL; a = a->next, b = b->next) {
        is_equal = are_equal(a, b);
    }
    return is_equal;
}

static void copy(struct output *out, const struct node *node)
{
    output_object(out, node->name);
    out->open->type = node->type;
    out->open->text = output_keep(out, node->text);
    out->open->human = output_keep(out, node->human);
    for (const struct node *child = node->first; child != NULL; child = child->next) {
        copy(out, child);
    }
    output_end(out);
}

static const struct node *find(const struct node *object, const char *name)
{
    const struct node *node = object->first;
    while (node != NULL && strcmp(node->name, name) != 0) {
        node = node->next;
    }
    return node;
}

static void copy_row(struct output *out, const struct node *row, uint32_t partition)
{
    output_object(out, NULL);
    for (const struct node *node = row->first; node != NULL; node = node->next) {
        copy(out, node);
    }
    if (find(row, "partition") == NULL) {
        output_number(out, "partition", partition);
    }
    output_end(out);
}

/* Returns the number of members. */
static size_t gather(const struct output_merge *self, struct merged members[MEMBERS_MAX])
{
    size_t count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        for (const struct node *node = first_of(self->parts[i]); node != NULL; node = node->next) {
            uint64_t value = 0;
            size_t at = 0;
            while (at < count && strcmp(members[at].first->name, node->name) != 0) {
                at++;
            }
            if (at == MEMBERS_MAX || strcmp(node->name, "partitions") == 0) {
                continue;
            }
            if (at == count) {
                members[count++] =
                    (struct merged){.first = node,
                                    .is_topic = strcmp(node->name, "stream") == 0,
                                    .is_id = i == 0 && strcmp(node->name, "stream_id") == 0,
                                    .is_sum = text_is_among(span_of(node->name), self->sums)};
            }
            struct merged *member = &members[at];
            member->is_sum = member->is_sum && str_to_u64(node->text, &value) == 0;
            member->sum += value;
            member->differs |=
                !member->is_topic && !member->is_id && !are_equal(member->first, node);
        }
    }
    return count;
}

static void put_member(struct output *out, const struct merged *member, const char *topic)
{
    const char *name = member->first->name;
    if (member->is_topic) {
        output_text(out, name, span_of(topic));
    } else if (member->is_sum) {
        output_number_as(out, name, member->sum,
                         str_ends_with(name, "bytes") ? BYTES_TEXT(member->sum) : "");
    } else if (!member->differs) {
        copy(out, member->first);
    } else if (out->format == OUTPUT_JSON) {
        output_unknown(out, name);
    }
}

static void put_differences(struct output *out, const struct node *part, uint32_t partition,
                            const struct merged *members, size_t count)
{
    output_object(out, NULL);
    output_number(out, "partition", partition);
    for (size_t i = 0; i < count; i++) {
        const struct node *node = find(part, members[i].first->name);
        if (members[i].differs && node != NULL) {
            copy(out, node);
        } else if (members[i].differs) {
            output_unknown(out, members[i].first->name);
        }
    }
    output_end(out);
}

static void merge_objects(const struct output_merge *self, uint32_t present, struct output *out)
{
    struct merged members[MEMBERS_MAX];
    size_t count = gather(self, members);
    bool is_json = out->format == OUTPUT_JSON;
    bool has_rows = is_json;
    output_object(out, NULL);
    for (size_t i = 0; i < count; i++) {
        has_rows |= members[i].differs && !self->is_brief;
        if (!is_nested(members[i].first)) {
            put_member(out, &members[i], self->topic);
        }
    }
    output_number(out, "partitions", present);
    if (self->failed != NULL) {
        LOCAL_BUF(human); /* a bare 0 would read as "none" */
        buf_printf(&human, "partition%s %s", strpbrk(self->failed, ",-") != NULL ? "s" : "",
                   self->failed);
        output_text_as(out, output_is_json(out) ? "failed_partitions" : "failed",
                       span_of(self->failed), buf_text(&human));
    }
    for (size_t i = 0; i < count; i++) {
        if (is_nested(members[i].first)) {
            put_member(out, &members[i], self->topic);
        }
    }
    if (has_rows) {
        output_list(out, "by_partition");
    }
    for (uint32_t i = 0; has_rows && i < self->count; i++) {
        if (self->parts[i] != NULL && is_json) {
            copy_row(out, self->parts[i]->root, i);
        } else if (self->parts[i] != NULL) {
            put_differences(out, self->parts[i]->root, i, members, count);
        }
    }
}

struct output *output_merge(const struct output_merge *self)
{
    const struct output *any = NULL;
    uint32_t present = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        any = any != NULL ? any : self->parts[i];
        present += self->parts[i] != NULL;
    }
    if (any == NULL) {
        return NULL;
    }
    struct output *out = output_new(any->format);
    if (any->root->type == NODE_OBJECT) {
        merge_objects(self, present, out);
        return out;
    }
    output_list(out, NULL);
    for (uint32_t i = 0; i < self->count; i++) {
        for (const struct node *row = first_of(self->parts[i]); row != NULL; row = row->next) {
            copy_row(out, row, i);
        }
    }
    return out;
}
