/* mesh_fuzz: states and frames, as another node sends them to the relay of node 1, which has
 * sessions of its own. Whatever the relay passes on must be valid, and a session must end only
 * once.
 * Input: records of kind u8, size u8, size u8 and two parts. Kind 0: the first part has states; 1:
 * the parts are head and body of a frame; others: ten times so many milliseconds pass. */
#include "common/base/invariant.h"
#include "common/mesh/relay.h"
#include "common/mesh/sessions.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { DAEMON = 20, EPOCH = 1, MESSAGE_MAX = 400 };

struct node {
    struct mesh_map map;
    struct mesh_relay *relay;
    struct mesh_sessions *sessions;
    uint64_t now_ms;
};

static void send_states(void *ud, struct mesh_port to, struct span states)
{
    struct mesh_state state;
    (void) ud;
    (void) to;
    while (states.size != 0) {
        INVARIANT(mesh_state_next(&states, &state) == 0);
    }
}

static void send_frame(void *ud, struct mesh_port to, struct span head, const struct slice *body)
{
    const struct node *self = ud;
    struct mesh_frame frame;
    INVARIANT(mesh_frame_read(head, body->bytes.size, &frame) == 0);
    INVARIANT(to.node != 0 ||
              mesh_sessions_receive(self->sessions, head, body->bytes, self->now_ms) == 0);
}

static void send_own(void *ud, struct span head, const struct slice *body)
{
    const struct node *self = ud;
    INVARIANT(mesh_relay_frame(self->relay, (struct mesh_port){0, DAEMON}, head, body,
                               self->now_ms) >= 0);
}

static void on_end(void *ud, struct mesh_session *session)
{
    INVARIANT(*mesh_session_ud(session) == NULL);
    *mesh_session_ud(session) = ud;
}

/* An empty message ends the session. Others are sent back. */
static void on_message(void *ud, struct mesh_session *session, struct span message)
{
    INVARIANT(message.size <= MESSAGE_MAX && *mesh_session_ud(session) == NULL);
    if (message.size == 0) {
        mesh_session_end(session);
        on_end(ud, session);
    } else {
        mesh_session_write(session, &message, 1);
    }
}

static void on_room(void *ud, struct mesh_session *session)
{
    (void) ud;
    INVARIANT(*mesh_session_ud(session) == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct mesh_member members[] = {{1, 0}, {2, 1}, {3, 2}, {4, 3}};
    static struct node self;
    self.now_ms = 1000;
    mesh_map_set_members(&self.map, 1, members, 4, 2);
    self.relay =
        mesh_relay_new(&self.map, EPOCH, &(struct mesh_relay_out){send_states, send_frame, &self});
    self.sessions = mesh_sessions_new(
        &self.map, &(struct mesh_address){1, DAEMON, EPOCH}, MESSAGE_MAX,
        &(struct mesh_sessions_out){send_own, on_message, on_room, on_end, &self});
    mesh_relay_connect(self.relay, (struct mesh_port){0, DAEMON}, EPOCH, self.now_ms);
    mesh_relay_connect(self.relay, (struct mesh_port){2, 0}, EPOCH, self.now_ms);
    for (size_t at = 0; size - at >= 3 && size - at - 3 >= (size_t) data[at + 1] + data[at + 2];
         at += 3u + data[at + 1] + data[at + 2]) {
        struct span first = span_make(data + at + 3, data[at + 1]);
        struct slice body = {.bytes = span_make(first.data + first.size, data[at + 2])};
        if (data[at] == 0) {
            (void) mesh_relay_states(self.relay, 2, first, self.now_ms);
        } else if (data[at] == 1) {
            (void) mesh_relay_frame(self.relay, (struct mesh_port){2, 0}, first, &body,
                                    self.now_ms);
        } else {
            self.now_ms += 10 * (uint64_t) data[at];
        }
        (void) mesh_relay_tick(self.relay, self.now_ms);
        mesh_sessions_tick(self.sessions, self.now_ms);
        mesh_sessions_flush(self.sessions, self.now_ms);
    }
    mesh_sessions_destroy(&self.sessions);
    mesh_relay_destroy(&self.relay);
    mesh_map_clear(&self.map);
    return 0;
}
