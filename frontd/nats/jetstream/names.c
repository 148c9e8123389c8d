/* names: finds streams, groups and members by name, and writes their names as NATS clients see
 * them. */
#include "frontd/nats/jetstream/private.h"

#include "frontd/catalog/peers.h"
#include "frontd/session/first_partition.h"

const struct catalog_stream *jet_find_stream(const struct jet *self, struct span name)
{
    return session_stream(self->session, session_real_name(self->session, name));
}

const struct catalog_group *jet_find_group(const struct jet *self, struct span stream,
                                           struct span name)
{
    const struct catalog_stream *found = jet_find_stream(self, stream);
    return found != NULL ? catalog_find_group(self->frontd->catalog, found, name) : NULL;
}

const struct catalog_group *jet_next_group(const struct jet *self, struct span stream,
                                           const struct catalog_group *last)
{
    const struct span none = {0};
    stream = session_real_name(self->session, stream);
    return catalog_next_group(self->frontd->catalog, self->session->namespace_,
                              last != NULL ? stream : none, last != NULL ? last->name : none,
                              stream, none);
}

struct span jet_spec_of(const struct jet *self, struct span stream)
{
    const struct catalog_stream *found = jet_find_stream(self, stream);
    return found != NULL ? found->spec : span_of("");
}

bool jet_has_timers(const struct jet_call *call)
{
    return stream_spec_view(jet_spec_of(call->jet, buf_span(&call->stream))).timers;
}

struct span jet_place_of(const struct jet_call *call, bool in_timers, char room[NAME_SIZE_MAX])
{
    return in_timers ? timer_table_name(buf_span(&call->stream), room) : buf_span(&call->stream);
}

bool jet_is_clustered(const struct jet *self)
{
    return self->frontd->peers->node_count > 1;
}

void jet_key_append(struct buf *out, struct span stream, struct span group)
{
    jet_show_name(out, stream, false);
    buf_append_byte(out, '.');
    size_t size = out->size;
    jet_show_name(out, group, true);
    for (size_t i = size; i < out->size; i++) {
        if (out->data[i] <= ' ') { /* such a name cannot be a word of a subject */
            out->size = size;
            buf_append(out, group);
            return;
        }
    }
}

struct jet_member *jet_member_find(struct jet *jet, struct span stream, struct span group)
{
    LOCAL_BUF(key);
    jet_key_append(&key, stream, group);
    return hash_get(jet->members, buf_span(&key));
}

void jet_name_put(struct json_writer *out, const char *member, struct span name, bool is_group)
{
    LOCAL_BUF(shown);
    jet_show_name(&shown, name, is_group);
    json_put_text(out, member, buf_span(&shown));
}

void jet_domain_put(struct json_writer *out, const struct frontd *frontd)
{
    if (frontd->settings->nats_domain[0] != '\0') {
        json_put_string(out, "domain", frontd->settings->nats_domain);
    }
}
