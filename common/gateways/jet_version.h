/* jet_version: the release of nats-server that the gateway names. Clients choose their requests by
 * it, so each feature of that release must work, or get an error that names it. */
#ifndef COMMON_GATEWAYS_JET_VERSION_H
#define COMMON_GATEWAYS_JET_VERSION_H

#define JET_VERSION "2.14.0"

enum { JET_API_LEVEL = 4 };

#endif
