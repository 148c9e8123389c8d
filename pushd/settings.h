/* settings: the values of pushd.conf. */
#ifndef PUSHD_SETTINGS_H
#define PUSHD_SETTINGS_H

#include "common/daemon/daemon.h"

struct settings {
    struct daemon_conf daemon;
    bool is_enabled;
    char *allow;
    char *ca_file;
    uint64_t timeout_ms;
    uint64_t connect_timeout_ms;
    uint64_t idle_interval_ms;
};

#endif
