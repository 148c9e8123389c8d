/* access_fuzz: what clients send about users: a token, a change of users, a rule, and the messages
 * of SCRAM. No change may leave a table that cannot be read again. Input: a byte that selects what
 * is tested, then its bytes. */
#include "common/access/reserved.h"
#include "common/access/rules_advice.h"
#include "common/access/rules_upgrade.h"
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

/* An index must not change the decision: it is that of the rules one by one. */
static void fuzz_wish(const Railgun__User *user, const struct rules *rules,
                      const struct rules_wish *wish)
{
    bool is_allowed = false;
    bool is_denied = false;
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rules *one = rules_new(&user->rules[i], 1);
        is_allowed |= rules_allow(one, 0, wish, NULL);
        is_denied |= rules_denial(one, wish) != NULL;
        rules_destroy(&one);
    }
    bool is_queue = wish->kind == RULES_SUBJECT && wish->group.size != 0;
    INVARIANT(rules_allow(rules, 0, wish, NULL) ? is_allowed && !is_denied
                                                : !is_allowed || is_denied || is_queue);
    INVARIANT((rules_denial(rules, wish) != NULL) == is_denied);
    (void) rules_reach(rules, 0, wish, NULL);
    (void) rules_verbs(rules, 0, wish->name, span_of(""));
    (void) rules_group_verbs(rules, wish->group);
    (void) reserved_has(rules_reserved(rules), span_of(""), wish->kind, wish->name);
}

/* The input is lines of rules, and then a resource. Gateways also ask about invalid names. */
static void fuzz_rule(struct span text)
{
    enum { COUNT_MAX = 8 };
    char *texts[COUNT_MAX];
    Railgun__User user = {.rules = texts, .current_rules = true};
    struct reserved *reserved = NULL;
    struct rules_wish wish;
    while (user.n_rules < COUNT_MAX && span_find(text, '\n') != text.size) {
        struct span line = str_take(&text, '\n');
        (void) rule_gain(line);
        texts[user.n_rules++] = mem_text(line.data, line.size);
    }
    struct rules *rules = rules_of_user(&user);
    bool is_valid = user.n_rules != 0 && rules_problem(&user) == NULL;
    for (uint32_t verb = ACCESS_PUB; is_valid && verb <= ACCESS_CONSUME; verb <<= 1) {
        (void) rules_read_wish(span_of(rules_verb_name(verb)), text, &wish);
        fuzz_wish(&user, rules, &wish);
    }
    reserved_add(&reserved, &user);
    reserved_remove(&reserved, &user);
    INVARIANT(!reserved_has_inboxes(reserved, span_of("")));
    for (size_t i = 0; i < user.n_rules; i++) {
        if (is_valid) {
            (void) rules_flaw(rules, 0, i);
        }
        mem_free(texts[i]);
    }
    reserved_destroy(&reserved);
    rules_destroy(&rules);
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
