/* state_folder: where `up` keeps what it knows about the disks of this host, outside all of them.
 * That is ~/.local/state/railgun for the first host that writes there. Each other host with the
 * same home has a subfolder. */
#ifndef ADMINCTL_NODE_STATE_FOLDER_H
#define ADMINCTL_NODE_STATE_FOLDER_H

#include "adminctl/base/node_folder.h"

/* Both return "" without a home. Only the second one writes: call it before you write there. */
const char *state_folder_find(char out[NODE_PATH_MAX]);
const char *state_folder_make(char out[NODE_PATH_MAX]);

#endif
