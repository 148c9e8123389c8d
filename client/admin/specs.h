/* specs: converts specifications of streams and groups to protocol messages. */
#ifndef CLIENT_ADMIN_SPECS_H
#define CLIENT_ADMIN_SPECS_H

#include "client/railgun.h"
#include "common/wire/client.pb-c.h"

/* These functions borrow the texts and lists of the specification. */
void specs_fill_ensure(Railgun__Ensure *to, uint64_t version, enum rg_ensure_mode mode,
                       bool allow_data_loss);
void specs_fill_stream(Railgun__StreamSpec *to, Railgun__DedupSpec *dedup,
                       const struct rg_stream_spec *spec);
void specs_fill_group(Railgun__GroupSpec *to, Railgun__DlqSpec *dlq,
                      const struct rg_group_spec *spec);
void specs_fill_table(Railgun__StreamSpec *to, const struct rg_stream_keys *keys);
void specs_fill_keys(Railgun__GroupSpec *to, const struct rg_group_keys *keys);
void specs_fill_crashes(Railgun__GroupSpec *to, const struct rg_group_crashes *crashes);
void specs_fill_jobs(Railgun__GroupSpec *to, const struct rg_group_jobs *jobs);

#endif
