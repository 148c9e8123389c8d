/* doctor_machines: doctor's checks for several nodes on one machine. */
#ifndef ADMINCTL_DIAGNOSE_DOCTOR_MACHINES_H
#define ADMINCTL_DIAGNOSE_DOCTOR_MACHINES_H

#include "common/wire/client.pb-c.h"

#include "adminctl/diagnose/doctor.h"
#include "adminctl/node/disks.h"

/* Find disks that have failed, or that share a file system. Call disks_look first. */
void doctor_check_folders(struct doctor *self, const struct disks *disks);
/* Find nodes whose replicas have no room if their disk fails. `status` has the disks' sizes. */
void doctor_check_room(struct doctor *self, const Railgun__ClusterOk *status);
/* Warn of nodes on one host that count as several machines. It is a note, since trials do that. */
void doctor_note_hosts(const Railgun__ClusterOk *status);
/* Warn of two hosts that count as one machine. */
void doctor_note_names(const Railgun__ClusterOk *status);

#endif
