/* roles: see the header. */
#include "common/access/roles.h"

#include "common/base/err.h"

static const struct role {
    const char *name;
    uint32_t verbs;
} roles[] = {
    {"write", ACCESS_PUB},
    {"read", ACCESS_SUB},
    {"consume", ACCESS_SUB | ACCESS_CONSUME},
    {"admin", ACCESS_ENSURE | ACCESS_MANAGE},
    {"operator", ACCESS_ROOT - 1}, /* everything below root */
    {"root", (ACCESS_ROOT << 1) - 1},
};
enum { ROLE_COUNT = sizeof(roles) / sizeof(roles[0]) };

int role_find(struct span name, uint32_t *ret_verbs)
{
    for (size_t i = 0; i < ROLE_COUNT; i++) {
        if (span_is(name, roles[i].name)) {
            *ret_verbs = roles[i].verbs;
            return 0;
        }
    }
    return ERR_NOT_FOUND;
}

const char *role_with(enum access_verb verb)
{
    size_t i = 0;
    while (i + 1 < ROLE_COUNT && (roles[i].verbs & verb) == 0) {
        i++;
    }
    return roles[i].name;
}
