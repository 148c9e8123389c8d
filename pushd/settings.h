/* settings: the values of pushd.conf. */
#ifndef PUSHD_SETTINGS_H
#define PUSHD_SETTINGS_H

#include "common/base/minmax.h"
#include "common/daemon/daemon.h"

struct settings {
    struct daemon_conf daemon;
    bool is_enabled;
    char *allow;
    char *ca_file;
    uint64_t timeout_ms;
    uint64_t connect_timeout_ms;
    uint64_t idle_interval_ms;
    uint64_t bodies_bytes_max;
};

/* The time between the empty batches of a push. It is longer if there are many pushes. */
static inline uint64_t settings_idle_ms(const struct settings *self, uint64_t pushes)
{
    enum { FEW = 100, MANY = 1000 };
    return self->idle_interval_ms * min_u64(max_u64(pushes, FEW), MANY) / FEW;
}

#endif
