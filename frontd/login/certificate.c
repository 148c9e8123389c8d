/* certificate: see the header. Owns nothing: the connection has the certificate. Must never choose
 * between two users. */
#include "frontd/login/certificate.h"

#include "common/access/cert_name.h"
#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/tls/client_ca.h"

#include "frontd/catalog/catalog.h"
#include "frontd/conn/encrypted.h"

struct certificate_proof {
    struct proof proof;
    uint64_t verified_ms; /* Kafka's gateway asks twice in one turn of the loop */
    uint64_t expiry_s;    /* 0: it is not verified */
};

struct search {
    const struct users *users;
    struct buf *binding; /* the first name that is bound, or else the first of all */
    struct buf *subject;
    const Railgun__User *user;
    const Railgun__User *other;
};

static void search_name(void *ud, struct span name)
{
    struct search *self = ud;
    LOCAL_BUF(binding);
    buf_append_text(&binding, "cert:");
    if (!cert_name_normalize(name, &binding)) {
        return;
    }
    if (self->subject->size == 0) { /* it comes first */
        buf_set(self->subject, buf_span(&binding));
    }
    const Railgun__User *user = users_find_binding(self->users, buf_span(&binding), NULL);
    if (self->user == NULL && (user != NULL || self->binding->size == 0)) {
        buf_set(self->binding, buf_span(&binding));
        self->user = user;
    } else if (user != NULL && user != self->user) {
        self->other = user;
    }
}

static int certificate_check(struct proof *proof, struct session *session, struct proved *proved)
{
    struct certificate_proof *self = (struct certificate_proof *) proof;
    struct tls *tls = conn_tls(session->conn);
    struct search search = {.users = catalog_users(session->frontd->catalog),
                            .binding = &proved->binding,
                            .subject = &proved->holder};
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    uint64_t expiry_s = self->verified_ms == now_ms ? self->expiry_s : 0;
    const char *why = NULL;
    int result = client_ca_is_shown(tls) ? 0 : ERR_AGAIN; /* TLS may have ended meanwhile */
    if (result == 0 && expiry_s == 0) {
        result = client_ca_verify(tls, (time_t) (clock_real_us() / 1000000), &expiry_s, &why);
    }
    if (result == ERR_AGAIN) {
        return ERR_OVERLOADED; /* the fault is this node's, and health reports it */
    }
    client_ca_each_name(tls, search_name, &search);
    if (span_equal(buf_span(&proved->holder), buf_span(&proved->binding))) {
        buf_reset(&proved->holder);
    }
    if (result != 0) {
        buf_printf(&proved->why, "the certificate is not valid for tls.client_ca: %s", why);
    } else if (search.other != NULL) {
        buf_printf(&proved->why, "the certificate fits two users: %s and %s", search.user->name,
                   search.other->name);
    } else if (search.user == NULL) {
        buf_append_text(&proved->why, "no name of the certificate is bound to a user");
    } else {
        self->verified_ms = now_ms;
        self->expiry_s = expiry_s;
        proved->expires_us = expiry_s * 1000000;
        return 0;
    }
    return ERR_AUTH_FAILED;
}

static void certificate_destroy(struct proof *self)
{
    mem_free(self);
}

struct proof *certificate_proof_new(const struct session *session)
{
    const struct certificate_proof proof = {
        .proof = {.check = certificate_check, .destroy = certificate_destroy}};
    return client_ca_is_shown(conn_tls(session->conn)) ? mem_copy(&proof, sizeof(proof)) : NULL;
}
