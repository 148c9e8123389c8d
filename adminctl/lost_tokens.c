/* lost_tokens: see the header. Changes nothing. The copy may also be older than the catalogue, so
 * only the operator can decide. */
#include "adminctl/lost_tokens.h"

#include <poll.h>
#include <string.h>

#include <openssl/crypto.h>

#include "common/access/users.h"
#include "common/wire/scan.h"

#include "adminctl/access.h"
#include "adminctl/ask.h"
#include "adminctl/lost_copy.h"

enum { PAUSE_MS = 200, TRIES = 25 };

/* Get the state of the store with the master key, when tierd has a session with raftd again. */
static int ask_store(struct ctl *ctl, Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = RAILGUN__CLUSTER__INIT;
    request.has_op = 1;
    request.op = RAILGUN__CLUSTER__OP__STORE_KEY;
    for (unsigned tries = 1;; tries++) {
        int result = ASK(ctl, ASK_CLUSTER, &request, railgun__cluster_ok, NULL, ret_answer);
        const Railgun__StoreInfo *store = result == 0 ? (*ret_answer)->store : NULL;
        if (store == NULL || store->address == NULL || store->state == NULL ||
            strcmp(store->state, "unknown") != 0 || tries == TRIES) {
            return result;
        }
        SCAN_FREE(ret_answer);
        (void) poll(NULL, 0, PAUSE_MS); /* a signal only shortens the pause */
    }
}

/* Returns false if the store does not give the copy. */
static bool read_copy(struct ctl *ctl, struct span master_key, struct users *users)
{
    struct uuid id;
    struct lost_copy copy = {0};
    bool is_read = lost_own_cluster(ctl, &id) == 0 &&
                   lost_copy_read(ctl, master_key, &id, &copy) == 0 && copy.error == 0 &&
                   users_set(users, copy.users) == 0;
    lost_copy_release(&copy);
    return is_read;
}

static void compare(const Railgun__AccessOk *now, const struct users *copy)
{
    const Railgun__UserToken *found;
    for (size_t i = 0; i < now->n_users; i++) {
        const Railgun__User *user = now->users[i];
        for (size_t k = 0; k < user->n_tokens; k++) {
            const char *id = user->tokens[k]->token_id;
            if (id != NULL && users_find_token(copy, span_of(id), 0, &found) == NULL) {
                ctl_note("the store's copy of the users lacks token %s of user %s: it is new, or "
                         "it was revoked by a change that is lost",
                         id, user->name);
            }
        }
    }
}

void lost_tokens_tell(struct ctl *ctl)
{
    Railgun__Access request = RAILGUN__ACCESS__INIT;
    Railgun__AccessOk *now = NULL;
    Railgun__ClusterOk *answer = NULL;
    request.has_op = 1;
    request.op = RAILGUN__ACCESS__OP__USERS;
    if (access_fetch(ctl, &request, NULL, &now) == 0 && now->n_users != 0 &&
        ask_store(ctl, &answer) == 0 && answer->store != NULL && answer->store->address != NULL) {
        ProtobufCBinaryData key = answer->store->master_key;
        struct users *copy = users_new();
        if (read_copy(ctl, span_make(key.data, key.len), copy)) {
            compare(now, copy);
        } else {
            ctl_note("the store gives no copy of the users, so their tokens were not compared");
        }
        OPENSSL_cleanse(key.data, key.len);
        users_destroy(&copy);
    }
    SCAN_FREE(&answer);
    SCAN_FREE(&now);
}
