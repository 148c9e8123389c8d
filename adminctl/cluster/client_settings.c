/* client_settings: see the header. Owns nothing. Must never replace a file, because the name may
 * be that of another cluster's certificate. */
#include "adminctl/cluster/client_settings.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/client_address.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"

enum { ADDRESSES_MAX = 4, CA_BYTES_MAX = 1 << 20 };

/* The settings while they are written. */
struct sheet {
    const struct client_settings *settings;
    const char *user;
    const char *token;
    bool is_json;
    struct buf text;
};

struct client_kind {
    const char *name;
    size_t address_at; /* in ClusterNodeInfo */
    void (*put)(struct sheet *sheet);
    bool is_for_shell; /* its lines are variables of the environment; else they are properties */
};

/* --- lines --- */

static void put_shell_word(struct buf *out, const char *value)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "%+,-./:=@_";
    if (value[strspn(value, plain)] == '\0') {
        buf_append_text(out, value);
        return;
    }
    buf_append_byte(out, '\'');
    for (; *value != '\0'; value++) {
        buf_append(out, *value == '\'' ? span_of("'\\''") : span_make(value, 1));
    }
    buf_append_byte(out, '\'');
}

static void put(struct sheet *self, const char *name, const char *value)
{
    if (self->is_json) {
        buf_printf(&self->text, "%s\"%s\": ", self->text.size != 0 ? ", " : "{", name);
        json_quoted(&self->text, span_of(value));
    } else if (self->settings->kind->is_for_shell) {
        buf_printf(&self->text, "export %s=", name);
        put_shell_word(&self->text, value);
        buf_append_byte(&self->text, '\n');
    } else {
        buf_printf(&self->text, "%s=%s\n", name, value);
    }
}

/* --- the kinds of clients --- */

static void put_kafka_start(struct sheet *self)
{
    put(self, "bootstrap.servers", self->settings->addresses);
    put(self, "security.protocol", "SASL_SSL");
    /* Unlike SCRAM, PLAIN takes a token even if a password is bound under the user's name. */
    put(self, "sasl.mechanism", "PLAIN");
}

static void put_librdkafka(struct sheet *self)
{
    put_kafka_start(self);
    put(self, "sasl.username", self->user);
    put(self, "sasl.password", self->token);
    put(self, "ssl.ca.location", self->settings->ca_file);
}

static void put_kafka_java(struct sheet *self)
{
    LOCAL_SECRET(jaas);
    buf_printf(&jaas,
               "org.apache.kafka.common.security.plain.PlainLoginModule required "
               "username=\"%s\" password=\"%s\";",
               self->user, self->token);
    put_kafka_start(self);
    put(self, "sasl.jaas.config", buf_text(&jaas));
    put(self, "ssl.truststore.type", "PEM");
    put(self, "ssl.truststore.location", self->settings->ca_file);
}

/* These are the variables of the tool `nats`. The gateway offers no TLS on loopback by default, and
 * a client that has a CA file insists on TLS. */
static void put_nats(struct sheet *self)
{
    bool is_local = client_address_is_loopback(self->settings->addresses);
    LOCAL_BUF(urls);
    for (struct span rest = span_of(self->settings->addresses); rest.size != 0;) {
        buf_printf(&urls, "%s%s://", urls.size != 0 ? "," : "", is_local ? "nats" : "tls");
        buf_append(&urls, str_take(&rest, ','));
    }
    put(self, "NATS_URL", buf_text(&urls));
    put(self, "NATS_USER", self->user);
    put(self, "NATS_PASSWORD", self->token);
    if (is_local) {
        ctl_note("if frontd.conf sets nats.tls, also set NATS_CA to that file");
    } else {
        put(self, "NATS_CA", self->settings->ca_file);
    }
}

/* The vhost "/" is the user's own namespace. A URL has only one host. */
static void put_amqp(struct sheet *self)
{
    const char *addresses = self->settings->addresses;
    LOCAL_SECRET(url);
    buf_printf(&url, "amqps://%s:%s@%.*s/%%2F", self->user, self->token,
               (int) strcspn(addresses, ","), addresses);
    put(self, "AMQP_URL", buf_text(&url));
    put(self, "AMQP_ADDRESSES", addresses);
    put(self, "AMQP_CA_FILE", self->settings->ca_file);
}

#define ADDRESS(protocol) offsetof(Railgun__ClusterNodeInfo, protocol)

static const struct client_kind KINDS[] = {
    {"kafka", ADDRESS(kafka), put_librdkafka, false},
    {"kafka-java", ADDRESS(kafka), put_kafka_java, false},
    {"nats", ADDRESS(nats), put_nats, true},
    {"amqp", ADDRESS(amqp), put_amqp, true},
};

int client_settings_print(const struct ctl *ctl, const struct client_settings *self,
                          const char *user, const char *token)
{
    struct sheet sheet = {self, user, token, .is_json = ctl->format == OUTPUT_JSON};
    ctl_note("the CA file is %s. If the nodes have tls.certificate, use the file of its authority "
             "instead",
             self->ca_file);
    if (client_address_is_loopback(self->addresses)) {
        ctl_note(
            "these addresses work only on the node's machine. For others, " ACCESS_OPEN_REMEDY);
    }
    self->kind->put(&sheet);
    buf_append_text(&sheet.text, sheet.is_json ? "}\n" : "");
    int result = output_write(buf_span(&sheet.text)) == ERR_IO ? CTL_FAILED : CTL_OK;
    buf_erase(&sheet.text);
    return result;
}

/* --- what the cluster says --- */

/* Append the addresses of some gateways: only those on loopback, or only the others. */
static void put_addresses(const struct client_kind *kind, const Railgun__ClusterOk *status,
                          bool on_loopback, struct buf *out)
{
    size_t count = 0;
    for (size_t i = 0; i < status->n_nodes && count < ADDRESSES_MAX; i++) {
        const char *address = NULL;
        memcpy(&address, (const char *) status->nodes[i] + kind->address_at, sizeof(address));
        if (or_empty(address)[0] != '\0' && client_address_is_loopback(address) == on_loopback) {
            buf_printf(out, "%s%s", count++ != 0 ? "," : "", address);
        }
    }
}

static int find_gateways(struct ctl *ctl, struct client_settings *self)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    LOCAL_BUF(addresses);
    int result = ASK(ctl, &request, "find the gateways", &status);
    if (result != 0) {
        return result;
    }
    INVARIANT(status != NULL); /* ask returned 0 */
    put_addresses(self->kind, status, false, &addresses);
    if (addresses.size == 0) {
        put_addresses(self->kind, status, true, &addresses);
    }
    if (addresses.size == 0) {
        return ctl_fail_with(ERR_NOT_FOUND, "no node has a gateway for this protocol",
                             "start a gateway, as with `adminctl up --kafka --nats --amqp`: "
                             "see docs/operate/configure.md",
                             "cannot make settings for %s", self->kind->name);
    }
    (void) str_format(self->addresses, sizeof(self->addresses), "%s", buf_text(&addresses));
    return 0;
}

/* Append the public key of each certificate in the text. */
static void put_keys(struct span pem, struct buf *out)
{
    BIO *input = BIO_new_mem_buf(pem.data, (int) pem.size);
    X509 *certificate = NULL;
    while (input != NULL && (certificate = PEM_read_bio_X509(input, NULL, NULL, NULL)) != NULL) {
        const ASN1_BIT_STRING *key = X509_get0_pubkey_bitstr(certificate);
        buf_append(out, span_make(ASN1_STRING_get0_data(key), (size_t) ASN1_STRING_length(key)));
        X509_free(certificate);
    }
    BIO_free_all(input);
    ERR_clear_error(); /* the end of the text counts as an error */
}

static const char OTHER_FILE[] = "choose another file with --ca-file";

/* Accept a file that exists if it has the cluster's authorities. The cluster signs their
 * certificates again for each answer, so only the keys are compared. If the user has named the file,
 * it may have another authority: that of the company's certificate. Returns 0 or an exit code. */
static int check_existing(const char *path, bool is_named, struct span authorities)
{
    LOCAL_BUF(file);
    LOCAL_BUF(found);
    LOCAL_BUF(wanted);
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (fd < 0) {
        return ctl_fail_with(ERR_IO, strerror(errno), OTHER_FILE, "cannot read %s", path);
    }
    if (fs_pread_append(NULL, fd, CA_BYTES_MAX, 0, &file) == 0) {
        put_keys(buf_span(&file), &found);
    }
    if (found.size == 0) {
        return ctl_fail_with(ERR_DIFFERS, "it exists, and has no certificate in PEM", OTHER_FILE,
                             "cannot use %s", path);
    }
    put_keys(authorities, &wanted);
    if (span_equal(buf_span(&found), buf_span(&wanted))) {
        return 0;
    }
    if (!is_named) {
        return ctl_fail_with(ERR_DIFFERS, "it exists, and has other authorities", OTHER_FILE,
                             "cannot use %s", path);
    }
    ctl_note("warning: %s stays as it is, and is not the cluster's CA certificate", path);
    return 0;
}

/* Write a new file, or check the file that exists. Returns 0 or an exit code. */
static int save_once(const char *path, bool is_named, struct span content)
{
    LOCAL_FD(fd, open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644));
    if (fd < 0 && errno == EEXIST) {
        return check_existing(path, is_named, content);
    }
    if (fd < 0) {
        return ctl_fail_with(ERR_IO, strerror(errno), OTHER_FILE, "cannot write %s", path);
    }
    if (output_write_to(fd, content) != 0) {
        (void) unlink(path); /* a rest would only be refused the next time */
        return ctl_fail_with(ERR_IO, "the disk may be full", OTHER_FILE, "cannot write %s", path);
    }
    return 0;
}

static int save_authorities(struct ctl *ctl, const char *ca_file, struct client_settings *self)
{
    const char *path = ca_file != NULL ? ca_file : CLIENT_SETTINGS_CA;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__AUTHORITIES)};
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    LOCAL_BUF(text);
    int result = ASK(ctl, &request, "get the certificates of the authorities", &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* ask returned 0 */
    for (size_t i = 0; i < answer->n_authorities; i++) {
        buf_append(&text, span_or_empty(answer->authorities[i]->certificate));
    }
    result = save_once(path, ca_file != NULL, buf_span(&text));
    if (result == 0 && realpath(path, self->ca_file) == NULL) {
        return ctl_fail_with(ERR_IO, strerror(errno), NULL, "cannot find %s", path);
    }
    return result;
}

int client_settings_prepare(struct ctl *ctl, const char *kind, const char *ca_file,
                            struct client_settings *ret_settings)
{
    *ret_settings = (struct client_settings){0};
    for (size_t i = 0; i < sizeof(KINDS) / sizeof(KINDS[0]); i++) {
        ret_settings->kind = strcmp(kind, KINDS[i].name) == 0 ? &KINDS[i] : ret_settings->kind;
    }
    if (ret_settings->kind == NULL) {
        return ctl_usage("user: --for is " CLIENT_SETTINGS_KINDS ", not '%s'", kind);
    }
    int result = find_gateways(ctl, ret_settings);
    if (result != 0) {
        return result;
    }
    return save_authorities(ctl, ca_file, ret_settings);
}
