/* hosts: this machine's name and the addresses at which others may reach it. */
#ifndef RAFTD_JOIN_HOSTS_H
#define RAFTD_JOIN_HOSTS_H

#include "common/daemon/invitation.h"

/* The host name, shortened to fit. */
void hosts_name(char ret_name[CLUSTER_NAME_SIZE]);
/* The addresses of the network interfaces, IPv4 first; 127.0.0.1 if there is only the loopback
 * interface. Returns their number, 1 to INVITATION_HOSTS_MAX. */
size_t hosts_list(char ret_hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE]);

bool hosts_is_loopback(const char *host);
/* Find the address of this machine from which it sends to an IP address. Returns false if there is
 * no route, or `to` is a name. Sends nothing. */
bool hosts_source(const char *to, char ret_source[CLUSTER_HOST_SIZE]);
/* Is this an IP address of this machine? */
bool hosts_is_own(const char *host);

#endif
