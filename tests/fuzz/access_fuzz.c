/* access_fuzz: what clients send about users: a token, a change of users, a rule, and the messages
 * of SCRAM. No change may leave a table that cannot be read again. Input: a byte that selects what
 * is tested, then its bytes. */
#include "common/access/rules.h"
#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/access/users.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/scan.h"
#include "tests/unit/common/access/change.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_token(struct span text)
{
    struct span id;
    if (token_id(text, &id) == 0) {
        INVARIANT(text.size == TOKEN_SIZE);
        INVARIANT(id.size == TOKEN_ID_SIZE);
    }
}

static void fuzz_change(struct span bytes)
{
    const char *detail = NULL;
    Railgun__Access *change = NULL;
    struct users *users = users_new();
    struct users *copy = users_new();
    if (SCAN_UNPACK(bytes, railgun__access, &change) == 0) {
        (void) users_change(users, change, 1000, &detail); /* the change may be refused */
        change->op = RAILGUN__ACCESS__OP__ADD_TOKEN;
        (void) users_change(users, change, 2000, &detail);
        INVARIANT(users_set(copy, users_bytes(users)) == 0);
        INVARIANT(users_count(copy) == users_count(users));
    }
    (void) users_apply(users, bytes); /* as a UserChange; it may be malformed */
    INVARIANT(users_set(copy, users_bytes(users)) == 0);
    INVARIANT(users_checksum(copy) == users_checksum(users));
    SCAN_FREE(&change);
    users_destroy(&users);
    users_destroy(&copy);
}

/* The input is "RULE\nRESOURCE". The same question must get the same answer twice. */
static void fuzz_rule(struct span text)
{
    const uint8_t *end = text.size != 0 ? memchr(text.data, '\n', text.size) : NULL;
    struct rules_wish wish;
    if (end == NULL || memchr(text.data, '\0', text.size) != NULL) {
        return;
    }
    struct span first = span_make(text.data, (size_t) (end - text.data));
    struct span resource = span_make(end + 1, text.size - first.size - 1);
    char *rule = mem_text(first.data, first.size);
    struct rules *rules = rules_new(&rule, 1);
    if (rules_read_wish(span_of("pub"), resource, &wish) == NULL) {
        bool is_allowed = rules_allow(rules, 0, &wish, NULL);
        INVARIANT(rules_allow(rules, 0, &wish, NULL) == is_allowed);
        INVARIANT(!is_allowed || rule_problem(first) == NULL);
    }
    rules_destroy(&rules);
    mem_free(rule);
}

/* The input is "FIRST\nLAST". A '%' in the last message stands for the server's "r=NONCE". */
static void fuzz_scram(struct span text)
{
    static const uint8_t verifiers[SCRAM_VERIFIERS_SIZE] = {0};
    struct scram *scram = scram_new(text.size % 2 ? 256 : 512);
    struct buf answer = {0};
    struct buf last = {0};
    if (scram_take_first(scram, str_take(&text, '\n'))) {
        scram_challenge(scram, span_of("salt"), SCRAM_ITERATIONS, &answer);
        struct span rest = buf_span(&answer);
        buf_append(&last, str_take(&text, '%'));
        buf_append(&last, str_take(&rest, ','));
        buf_append(&last, text);
        uint8_t *copy = mem_copy(last.data, last.size);
        scram_take_last(scram, span_make(copy, last.size));
        mem_free(copy);
    }
    INVARIANT(!scram_verify_token(scram, span_make(verifiers, sizeof(verifiers))));
    scram_destroy(&scram);
    buf_release(&answer);
    buf_release(&last);
}

/* A copy of exactly the given size, so that a sanitizer finds reads past the end. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0) {
        uint8_t *copy = mem_copy(data + 1, size - 1);
        struct span input = span_make(copy, size - 1);
        static void (*const choices[])(struct span) = {fuzz_token, fuzz_change, fuzz_rule,
                                                       fuzz_scram};
        choices[data[0] % 4](input);
        mem_free(copy);
    }
    return 0;
}
