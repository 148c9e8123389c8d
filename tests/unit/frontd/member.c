#include "tests/unit/frontd/member.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/common/access/change.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

void member_change(struct member *self, Railgun__Access__Op op, const char *role)
{
    const char *detail = NULL;
    char name[] = "shop";
    char namespace_[] = "default";
    char role_text[16];
    char *roles[] = {role_text};
    char id[TOKEN_ID_SIZE + 1] = "";
    uint8_t hash[TOKEN_HASH_SIZE];
    struct span id_span;
    Railgun__UserToken token = RAILGUN__USER_TOKEN__INIT;
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    ck_assert_int_eq(token_id(span_of(self->token), &id_span), 0);
    memcpy(id, id_span.data, id_span.size);
    token_hash(span_of(self->token), hash);
    (void) snprintf(role_text, sizeof(role_text), "%s", role);
    token.token_id = id;
    token.has_hash = 1;
    token.hash = (ProtobufCBinaryData){sizeof(hash), hash};
    access.has_op = 1;
    access.op = op;
    access.user = name;
    access.namespace_ = namespace_;
    access.roles = roles;
    access.n_roles = self->rule == NULL;
    access.rules = &self->rule;
    access.n_rules = self->rule != NULL;
    access.token = &token;
    ck_assert_int_eq(users_change(self->users, &access, 1, &detail), 0);
}

/* Connect by the Unix socket, whose clients may do everything. */
static void owner_open(struct client *client, struct front *front)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    *client = (struct client){.front = front};
    client->fd = socket(AF_UNIX, SOCK_STREAM, 0);
    (void) snprintf(address.sun_path, sizeof(address.sun_path), "%s/clients-0.sock",
                    front->run_dir);
    ck_assert_int_eq(connect(client->fd, (struct sockaddr *) &address, sizeof(address)), 0);
    client_send(client, 0, 1, BODY(HELLO), &hello);
    Railgun__Frame *frame = client_expect(client, BODY(HELLO_OK), 1);
    SCAN_FREE(&frame);
}

static bool is_same_user(const Railgun__User *a, const Railgun__User *b)
{
    return a->n_tokens == b->n_tokens && a->n_roles == b->n_roles && a->n_rules == b->n_rules &&
           (a->n_roles == 0 || strcmp(a->roles[0], b->roles[0]) == 0) &&
           (a->n_rules == 0 || strcmp(a->rules[0], b->rules[0]) == 0);
}

/* Does frontd know this quota? NULL: it must know none. */
static bool knows_quota(struct client *owner, const Railgun__Quota *wanted)
{
    Railgun__Access question = RAILGUN__ACCESS__INIT;
    question.has_op = 1;
    question.op = RAILGUN__ACCESS__OP__QUOTAS;
    client_send(owner, 0, 3, BODY(ACCESS), &question);
    Railgun__Frame *frame = client_expect(owner, BODY(ACCESS_OK), 3);
    const Railgun__Quota *known =
        frame->access_ok->n_quotas != 0 ? frame->access_ok->quotas[0] : NULL;
    bool is_known = wanted == NULL || known == NULL
                        ? wanted == known
                        : wanted->connections == known->connections &&
                              wanted->publish_rate == known->publish_rate &&
                              wanted->bytes == known->bytes;
    SCAN_FREE(&frame);
    return is_known;
}

void member_tell(const struct member *self, struct front *front)
{
    struct client owner CLOSED_BY(client_close);
    const Railgun__User *wanted = users_at(self->users, 0);
    Railgun__Access question = RAILGUN__ACCESS__INIT;
    bool is_known = false;
    question.has_op = 1;
    question.op = RAILGUN__ACCESS__OP__USERS;
    front_set_users(front, users_bytes(self->users));
    owner_open(&owner, front);
    while (!is_known) {
        client_send(&owner, 0, 2, BODY(ACCESS), &question);
        Railgun__Frame *frame = client_expect(&owner, BODY(ACCESS_OK), 2);
        is_known =
            frame->access_ok->n_users == 1 && is_same_user(frame->access_ok->users[0], wanted);
        SCAN_FREE(&frame);
        is_known = is_known && knows_quota(&owner, users_quota(self->users, span_of("default")));
    }
}

void member_begin(struct member *self, struct front *front, const char *role)
{
    self->users = users_new();
    self->rule = NULL;
    token_make(self->token);
    member_change(self, RAILGUN__ACCESS__OP__ADD_USER, role);
    member_tell(self, front);
}

unsigned login(struct client *client, struct front *front, const char *token)
{
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    Railgun__Auth auth = RAILGUN__AUTH__INIT;
    char mechanism[] = "token";
    char text[128] = "";
    if (token != NULL) {
        (void) snprintf(text, sizeof(text), "%s", token);
        auth.mechanism = mechanism;
        auth.has_data = 1;
        auth.data = (ProtobufCBinaryData){strlen(text), (uint8_t *) text};
        hello.auth = &auth;
    }
    client_connect(client, front);
    client_send(client, 0, 1, BODY(HELLO), &hello);
    Railgun__Frame *frame = client_recv(client);
    ck_assert_ptr_nonnull(frame);
    unsigned code = frame->body_case == BODY(ERROR) ? frame->error->code : OK;
    SCAN_FREE(&frame);
    return code;
}

unsigned try_login(struct front *front, const char *token)
{
    struct client client CLOSED_BY(client_close);
    unsigned code = login(&client, front, token);
    if (code != OK) {
        client_expect_end(&client);
    }
    return code;
}

void member_limit(struct member *self, struct front *front, uint64_t connections,
                  uint64_t publish_rate, uint64_t bytes)
{
    const char *detail = NULL;
    char namespace_[] = "default";
    Railgun__Quota quota = RAILGUN__QUOTA__INIT;
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    quota.namespace_ = namespace_;
    quota.has_connections = quota.has_publish_rate = quota.has_bytes = 1;
    quota.connections = connections;
    quota.publish_rate = publish_rate;
    quota.bytes = bytes;
    access.has_op = 1;
    access.op = RAILGUN__ACCESS__OP__SET_QUOTA;
    access.quota = &quota;
    ck_assert_int_eq(users_change(self->users, &access, 1, &detail), 0);
    member_tell(self, front);
}
