/* core_message: messages between members as bytes: the core's header, then each entry as in the
 * journal. Must never trust a length from outside. */
#include "common/replica/private.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/mem.h"

enum { ENTRY_HEAD_BYTES = 36 }; /* term, base, ts_us, count, size of the payload, kind */

void core_send(struct core *self, const struct raft_message *message)
{
    struct replica_set *set = self->replica->set;
    struct buf *out = &set->out;
    if (core_is_silent(self) || core_holds_back(self, message)) {
        return;
    }
    buf_reset(out);
    raft_message_encode(message, buf_reserve(out, RAFT_HEADER_BYTES));
    buf_advance(out, RAFT_HEADER_BYTES);
    for (unsigned i = 0; i < message->count; i++) {
        const struct raft_trail_entry *own = raft_trail_at(&self->trail, message->index + 1 + i);
        if (own == NULL) {
            return; /* the entry was removed from memory in the meantime */
        }
        uint8_t *at = buf_reserve(out, ENTRY_HEAD_BYTES);
        memset(at, 0, ENTRY_HEAD_BYTES);
        bytes_put_u64(at, own->term);
        bytes_put_u64(at + 8, own->note.base);
        bytes_put_u64(at + 16, own->note.ts_us);
        bytes_put_u32(at + 24, own->note.count);
        bytes_put_u32(at + 28, (uint32_t) own->payload.bytes.size);
        at[32] = own->note.kind;
        buf_advance(out, ENTRY_HEAD_BYTES);
        if (own->payload.bytes.size != 0) {
            buf_append(out, own->payload.bytes);
        }
    }
    if (set->handlers.sending != NULL) {
        set->handlers.sending(set->handlers.set_ud, message);
    }
    set->handlers.send(set->handlers.set_ud, message->to.node, buf_span(out));
}

void core_message_free(struct core_message **self)
{
    if (*self != NULL) {
        mem_free((*self)->members);
        MEM_FREE(*self);
    }
}

/* Decode the entries after the header. *ret_members: how many of them are configurations. */
static int decode_entries(struct core_message *self, unsigned count, struct span rest,
                          size_t *ret_members)
{
    *ret_members = 0;
    for (unsigned i = 0; i < count; i++) {
        const uint8_t *at = rest.data;
        if (rest.size < ENTRY_HEAD_BYTES || bytes_get_u32(at + 28) > rest.size - ENTRY_HEAD_BYTES) {
            return ERR_INCOMPLETE;
        }
        uint32_t size = bytes_get_u32(at + 28);
        uint8_t kind = at[32];
        self->notes[i] = (struct raft_trail_note){bytes_get_u64(at + 8), bytes_get_u64(at + 16),
                                                  bytes_get_u32(at + 24), kind};
        self->payloads[i] = span_make(at + ENTRY_HEAD_BYTES, size);
        self->entries[i] = (struct raft_entry){
            .term = bytes_get_u64(at), .bytes = size, .type = core_entry_type(kind)};
        *ret_members += kind == REPLICA_KIND_MEMBERS;
        rest = span_make(at + ENTRY_HEAD_BYTES + size, rest.size - ENTRY_HEAD_BYTES - size);
    }
    return rest.size == 0 ? 0 : ERR_BAD_FORMAT;
}

static int decode_members(struct core_message *self, unsigned count, size_t members)
{
    if (members > self->members_capacity) {
        struct raft_members *more = mem_try_resize(self->members, members, sizeof(*more));
        if (more == NULL) {
            return ERR_NO_MEMORY;
        }
        self->members = more;
        self->members_capacity = members;
    }
    struct raft_members *next = self->members;
    for (unsigned i = 0; i < count; i++) {
        if (self->entries[i].type == RAFT_ENTRY_CONFIG) {
            if (raft_members_decode(self->payloads[i].data, self->payloads[i].size, next) != 0) {
                return ERR_BAD_FORMAT;
            }
            self->entries[i].members = next++;
        }
    }
    return 0;
}

/* Put the entries that the core accepts into the log. All share one copy of the message. */
static int take(struct core *self, const struct core_message *decoded, struct span message,
                const struct raft_taken *taken)
{
    if (taken->count == 0) {
        return 0;
    }
    if (taken->first <= self->trail.last) {
        self->replica->set->handlers.cut(self->replica->ud, taken->first);
    }
    struct payload *copy = payload_copy(message);
    int error = copy == NULL ? ERR_NO_MEMORY : 0;
    for (unsigned i = 0; i < taken->count && error == 0; i++) {
        unsigned at = taken->skip + i;
        struct span own = decoded->payloads[at];
        struct slice payload = {0};
        if (own.size != 0) {
            size_t offset = (size_t) (own.data - message.data);
            payload = (struct slice){copy, span_make(payload_span(copy).data + offset, own.size)};
        }
        error =
            core_put(self, taken->first + i, &decoded->entries[at], &decoded->notes[at], &payload);
    }
    payload_unref(&copy);
    return error;
}

int core_decode(struct core_message *self, struct span message, struct raft_message *ret_header)
{
    size_t members = 0;
    int error = raft_message_decode(message.data, message.size, ret_header);
    if (error != 0 || ret_header->type == RAFT_MESSAGE_SNAPSHOT) {
        return error; /* a snapshot message has only a header */
    }
    if (ret_header->count > CORE_ENTRIES_MAX) {
        return ERR_BAD_FORMAT;
    }
    struct span rest = span_after(message, RAFT_HEADER_BYTES);
    error = decode_entries(self, ret_header->count, rest, &members);
    ret_header->entries = self->entries;
    return error == 0 ? decode_members(self, ret_header->count, members) : error;
}

int replica_set_receive(struct replica_set *self, raft_time now, struct span message)
{
    struct raft_message header;
    struct raft_taken taken;
    self->now = now > self->now ? now : self->now;
    if (message.size == RAFT_BEAT_BYTES) { /* all other messages are longer */
        return sessions_receive(self, message);
    }
    if (self->incoming == NULL) {
        self->incoming = MEM_NEW(struct core_message);
    }
    int error = core_decode(self->incoming, message, &header);
    if (error != 0) {
        return error;
    }
    const struct replica *replica = hash64_get(self->groups, header.group);
    struct core *core = replica != NULL ? replica->core : NULL;
    if (core == NULL || self->poisoned || !raft_id_equal(header.to, core->id)) {
        return ERR_NOT_FOUND;
    }
    if (core_is_silent(core) || core->is_stopped) {
        return 0;
    }
    if (core->raft == NULL || core->write_left != 0) {
        return 0; /* treat the message as lost: the last write is not complete */
    }
    if (header.type == RAFT_MESSAGE_TIMEOUT_NOW && core->declines) {
        return 0;
    }
    if (header.type == RAFT_MESSAGE_TIMEOUT_NOW) {
        core->handed = header.term + 1;
    }
    if (header.count != 0 && core->is_copying) {
        return 0; /* ignore new entries during a copy: they would replace the copied ones */
    }
    if (header.type == RAFT_MESSAGE_SNAPSHOT) {
        const struct raft_trail_entry *own = raft_trail_at(&core->trail, header.index);
        bool is_known = own != NULL && own->term == header.index_term;
        if (!is_known && header.term == raft_term_of(core->raft) &&
            header.index > replica->commit_index) {
            self->handlers.behind(replica->ud, header.index);
        }
        if (!is_known) {
            return 0;
        }
        /* Before its last restart, this replica copied all entries up to the end of this snapshot.
         * Answer the offer like a heartbeat for the last of these entries. Otherwise the leader
         * would repeat the offer for ever. */
        header.type = RAFT_MESSAGE_APPEND;
        header.flags = 0;
    }
    for (unsigned i = 0; i < header.count; i++) {
        if (!journal_takes(self->journal, self->incoming->payloads[i].size)) {
            /* the leader's journal has larger files, so its entry does not fit here */
            return ERR_TOO_LARGE;
        }
    }
    core_fit_message(core, self->incoming, message.size, &header);
    error = raft_recv(core->raft, now, &header, &taken);
    if (error == 0) {
        core_tell(core);
        if (take(core, self->incoming, message, &taken) != 0) {
            replica_set_poison(self); /* the core relies on these entries */
        }
        core_touch(core);
    }
    return error;
}
