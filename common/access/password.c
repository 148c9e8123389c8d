/* password: see the header. Must never trust the sizes or costs in a binding. */
#include "common/access/password.h"

#include <crypt.h>
#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "common/access/token.h"
#include "common/base/base64.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/message.h"

enum {
    BCRYPT_COST_MIN = 4,
    BCRYPT_COST_MAX = 15,  /* two seconds, after which NATS clients give up */
    BCRYPT_HEAD_SIZE = 7,  /* "$2a$11$" */
    BCRYPT_READ_SIZE = 72, /* it ignores the rest of a password */
    BCRYPT_ROUND_US = 60,
    SALT_SIZE = 4, /* of UserBinding.salted */
};
static const char TWICE[] = "a password has only one verifier for each hash";

/* --- what is valid --- */

bool password_is_valid(struct span password)
{
    return password.size != 0 && password.size <= PASSWORD_SIZE_MAX &&
           memchr(password.data, '\0', password.size) == NULL;
}

/* Returns 0 if the text is no bcrypt hash. */
static uint64_t bcrypt_cost(const char *text)
{
    static const char DIGITS[] = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    uint64_t cost = 0;
    bool is_hash =
        strlen(text) == PASSWORD_BCRYPT_SIZE && strncmp(text, "$2", 2) == 0 &&
        strchr("aby", text[2]) != NULL && text[3] == '$' && text[6] == '$' &&
        strspn(text + BCRYPT_HEAD_SIZE, DIGITS) == PASSWORD_BCRYPT_SIZE - BCRYPT_HEAD_SIZE;
    return is_hash && str_to_u64(span_make(text + 4, 2), &cost) == 0 ? cost : 0;
}

static const char *bcrypt_problem(const char *text)
{
    uint64_t cost = bcrypt_cost(text);
    if (cost < BCRYPT_COST_MIN) {
        return "a bcrypt hash has 60 characters, and begins with $2a$, $2b$ or $2y$";
    }
    return cost > BCRYPT_COST_MAX ? "the cost of a bcrypt hash may be at most 15" : NULL;
}

static const char *verifier_problem(const Railgun__UserScram *verifier)
{
    if ((verifier->bits != 256 && verifier->bits != 512) ||
        verifier->stored_key.len != verifier->bits / 8 ||
        verifier->server_key.len != verifier->bits / 8) {
        return "both keys of SCRAM must have 32 bytes, or both 64";
    }
    if (verifier->iterations < SCRAM_ITERATIONS || verifier->iterations > SCRAM_ITERATIONS_MAX) {
        return "SCRAM needs 4096 to 16384 iterations";
    }
    bool has_salt = verifier->salt.len != 0 && verifier->salt.len <= SCRAM_SALT_SIZE_MAX;
    return has_salt ? NULL : "a salt must have 1 to 256 bytes";
}

static bool is_salted_size(size_t size)
{
    return size == SALT_SIZE + SHA256_DIGEST_LENGTH || size == SALT_SIZE + SHA512_DIGEST_LENGTH;
}

const char *password_problem(const Railgun__UserBinding *binding)
{
    if (binding->has_salted) {
        return is_salted_size(binding->salted.len) && binding->bcrypt == NULL &&
                       binding->n_scram == 0
                   ? NULL
                   : "RabbitMQ's hash must be the only one, and be made with SHA-256 or SHA-512";
    }
    if ((binding->bcrypt != NULL) == (binding->n_scram != 0)) {
        return "a password needs either verifiers of SCRAM or a bcrypt hash";
    }
    if (binding->n_scram > 2 ||
        (binding->n_scram == 2 && binding->scram[0]->bits == binding->scram[1]->bits)) {
        return TWICE;
    }
    const char *problem = binding->bcrypt != NULL ? bcrypt_problem(binding->bcrypt) : NULL;
    for (size_t i = 0; i < binding->n_scram && problem == NULL; i++) {
        problem = verifier_problem(binding->scram[i]);
    }
    return problem;
}

/* --- making verifiers --- */

static const char *add_verifier(struct span stored, struct span server, struct span salt,
                                uint32_t iterations, struct password_room *room,
                                Railgun__UserBinding *binding)
{
    size_t at = binding->n_scram;
    Railgun__UserScram verifier = {
        MESSAGE(user_scram),
        WITH(bits, (uint32_t) stored.size * 8),
        WITH(iterations, iterations),
        WITH(salt, binary_of(salt.data, salt.size)),
        WITH(stored_key, binary_of(stored.data, stored.size)),
        WITH(server_key, binary_of(server.data, server.size)),
    };
    const char *problem = at < 2 ? verifier_problem(&verifier) : TWICE;
    if (problem != NULL) {
        return problem;
    }
    verifier.salt.data = memcpy(room->salts[at], salt.data, salt.size);
    verifier.stored_key.data = memcpy(room->keys[at].stored, stored.data, stored.size);
    verifier.server_key.data = memcpy(room->keys[at].server, server.data, server.size);
    room->scram[at] = verifier;
    room->list[at] = &room->scram[at];
    binding->scram = room->list;
    binding->n_scram++;
    return password_problem(binding);
}

const char *password_add_salted(struct span salted, struct span salt, uint32_t iterations,
                                struct password_room *room, Railgun__UserBinding *binding)
{
    if (salted.size != 32 && salted.size != 64) {
        return "a salted password must have 32 or 64 bytes";
    }
    struct scram_keys keys = scram_keys_of_salted((uint32_t) salted.size * 8, salted.data);
    return add_verifier(span_make(keys.stored, salted.size), span_make(keys.server, salted.size),
                        salt, iterations, room, binding);
}

const char *password_make(struct span password, struct password_room *room,
                          Railgun__UserBinding *binding)
{
    struct span id;
    const char *problem = NULL;
    if (!password_is_valid(password)) {
        return "a password must have 1 to 1024 bytes, and no NUL";
    }
    if (token_id(password, &id) == 0) {
        return "a token cannot be bound as a password";
    }
    uint8_t bytes[SCRAM_SALT_SIZE];
    entropy_fill(bytes, sizeof(bytes));
    struct span salt = span_make(bytes, sizeof(bytes));
    for (uint32_t bits = 256; bits <= 512 && problem == NULL; bits *= 2) {
        struct scram_keys keys = scram_keys_of(bits, password, salt, SCRAM_ITERATIONS);
        problem = add_verifier(span_make(keys.stored, bits / 8), span_make(keys.server, bits / 8),
                               salt, SCRAM_ITERATIONS, room, binding);
    }
    return problem;
}

bool password_is_pair(const Railgun__UserBinding *binding)
{
    return binding->n_scram == 2 && binding->scram[0]->salt.len == SCRAM_SALT_SIZE &&
           span_equal(bytes_of(binding->scram[0]->salt), bytes_of(binding->scram[1]->salt));
}

/* --- imports --- */

/* Kafka writes a verifier as JSON, as a record or as an option. All of them are pairs of a key and
 * a value, with `=` or `:` in between, and differ in other punctuation. */
enum part { ITERATIONS, SALT, STORED_KEY, SERVER_KEY, SALTED, PART_COUNT };
static const char *const PART_KEYS[PART_COUNT][2] = {
    {"iterations", "iterations"},          {"salt", "salt"},
    {"stored_key", "storedKey"},           {"server_key", "serverKey"},
    {"salted_password", "saltedPassword"},
};

static bool is_of_word(uint8_t byte)
{
    return isalnum(byte) || byte == '+' || byte == '/' || byte == '_';
}

/* Skip punctuation, and take a word. Padding of base64 counts as punctuation. */
static struct span take_word(struct span *rest)
{
    size_t begin = 0;
    while (begin < rest->size && !is_of_word(rest->data[begin])) {
        begin++;
    }
    size_t end = begin;
    while (end < rest->size && is_of_word(rest->data[end])) {
        end++;
    }
    struct span word = span_make(rest->data + begin, end - begin);
    *rest = span_after(*rest, end);
    return word;
}

/* Take a word. Returns its part if it is such a key, else PART_COUNT. */
static enum part take_key(struct span *rest)
{
    struct span word = take_word(rest);
    size_t at = 0;
    while (at < rest->size && (rest->data[at] == '"' || rest->data[at] == ' ')) {
        at++;
    }
    bool is_key = at < rest->size && (rest->data[at] == '=' || rest->data[at] == ':');
    for (enum part part = 0; is_key && part < PART_COUNT; part++) {
        if (str_is_any_case(word, PART_KEYS[part][0]) ||
            str_is_any_case(word, PART_KEYS[part][1])) {
            return part;
        }
    }
    return PART_COUNT;
}

static const char *add_parts(const struct span parts[PART_COUNT], struct password_room *room,
                             Railgun__UserBinding *binding)
{
    LOCAL_BUF(salt);
    LOCAL_SECRET(first);
    LOCAL_SECRET(second);
    uint64_t number = 0;
    (void) str_to_u64(parts[ITERATIONS], &number); /* 0 is refused below */
    uint32_t iterations = (uint32_t) min_u64(number, UINT32_MAX);
    if (parts[SALTED].size != 0) {
        return password_add_salted(base64_decode(parts[SALTED], &first),
                                   base64_decode(parts[SALT], &salt), iterations, room, binding);
    }
    return add_verifier(base64_decode(parts[STORED_KEY], &first),
                        base64_decode(parts[SERVER_KEY], &second),
                        base64_decode(parts[SALT], &salt), iterations, room, binding);
}

static const char *import_verifiers(struct span text, struct password_room *room,
                                    Railgun__UserBinding *binding)
{
    static const char INCOMPLETE[] =
        "expected a bcrypt hash, RabbitMQ's password_hash, or Kafka's salt, stored_key, "
        "server_key and iterations";
    struct span parts[PART_COUNT] = {0};
    const char *problem = INCOMPLETE;
    while (text.size != 0) {
        enum part part = take_key(&text);
        if (part == PART_COUNT) {
            continue;
        }
        if (parts[part].size != 0) {
            return INCOMPLETE;
        }
        problem = INCOMPLETE;
        parts[part] = take_word(&text);
        bool has_keys = parts[STORED_KEY].size != 0 && parts[SERVER_KEY].size != 0;
        if (parts[ITERATIONS].size != 0 && parts[SALT].size != 0 &&
            (has_keys || parts[SALTED].size != 0)) {
            problem = add_parts(parts, room, binding);
            if (problem != NULL) {
                return problem;
            }
            memset(parts, 0, sizeof(parts));
        }
    }
    return problem;
}

static bool import_salted(struct span text, struct password_room *room,
                          Railgun__UserBinding *binding)
{
    LOCAL_SECRET(bytes);
    struct span hash = base64_decode(take_word(&text), &bytes);
    if (!is_salted_size(hash.size) || take_word(&text).size != 0) {
        return false;
    }
    binding->has_salted = true;
    binding->salted = binary_of(memcpy(room->salted, hash.data, hash.size), hash.size);
    return true;
}

const char *password_import(struct span text, struct password_room *room,
                            Railgun__UserBinding *binding)
{
    while (text.size != 0 && isspace(text.data[text.size - 1])) {
        text.size--;
    }
    if (text.size == 0 || text.data[0] != '$') {
        return import_salted(text, room, binding) ? NULL : import_verifiers(text, room, binding);
    }
    (void) str_copy(room->bcrypt, sizeof(room->bcrypt), text); /* an empty one is refused */
    binding->bcrypt = room->bcrypt;
    return password_problem(binding);
}

/* --- checks --- */

static bool bcrypt_fits(const char *hash, struct span password)
{
    struct crypt_data *work = MEM_NEW(struct crypt_data);
    memcpy(work->input, password.data, min_u64(password.size, BCRYPT_READ_SIZE));
    const char *result = crypt_rn(work->input, hash, work, sizeof(*work));
    bool fits = result != NULL && CRYPTO_memcmp(result, hash, PASSWORD_BCRYPT_SIZE) == 0;
    explicit_bzero(work, sizeof(*work));
    mem_free(work);
    return fits;
}

static bool salted_fits(struct span salted, struct span password)
{
    LOCAL_SECRET(text);
    uint8_t digest[SHA512_DIGEST_LENGTH];
    struct span hash = span_after(salted, SALT_SIZE);
    buf_append(&text, span_make(salted.data, SALT_SIZE));
    buf_append(&text, password);
    return (hash.size == SHA256_DIGEST_LENGTH ? SHA256 : SHA512)(text.data, text.size, digest) !=
               NULL &&
           CRYPTO_memcmp(digest, hash.data, hash.size) == 0;
}

struct span password_check(const Railgun__UserBinding *binding, struct span password)
{
    if (!password_is_valid(password) || password_problem(binding) != NULL) {
        return span_of("");
    }
    if (binding->has_salted && salted_fits(bytes_of(binding->salted), password)) {
        return bytes_of(binding->salted);
    }
    if (binding->bcrypt != NULL && bcrypt_fits(binding->bcrypt, password)) {
        return span_of(binding->bcrypt);
    }
    for (size_t i = 0; i < binding->n_scram; i++) { /* Kafka's tools set each on its own */
        const Railgun__UserScram *each = binding->scram[i];
        struct scram_keys keys =
            scram_keys_of(each->bits, password, bytes_of(each->salt), each->iterations);
        if (CRYPTO_memcmp(keys.stored, each->stored_key.data, each->stored_key.len) == 0) {
            return bytes_of(each->stored_key);
        }
    }
    return span_of("");
}

uint64_t password_cost(const Railgun__UserBinding *binding)
{
    uint64_t cost = binding->has_salted ? 1 : 0;
    if (password_problem(binding) != NULL) {
        return 0;
    }
    for (size_t i = 0; i < binding->n_scram; i++) {
        cost += (uint64_t) binding->scram[i]->iterations * binding->scram[i]->bits / 512;
    }
    return binding->bcrypt != NULL ? (uint64_t) BCRYPT_ROUND_US << bcrypt_cost(binding->bcrypt)
                                   : cost;
}

bool password_has_verifier(const Railgun__UserBinding *binding, struct span verifier)
{
    for (size_t i = 0; i < binding->n_scram; i++) {
        if (span_equal(verifier, bytes_of(binding->scram[i]->stored_key))) {
            return true;
        }
    }
    return binding->has_salted ? span_equal(verifier, bytes_of(binding->salted))
                               : binding->bcrypt != NULL && span_is(verifier, binding->bcrypt);
}
