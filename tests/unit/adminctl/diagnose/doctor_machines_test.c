/* Tests of adminctl/doctor_machines. */
#include "adminctl/diagnose/doctor_machines.h"

#include <string.h>

#include "tests/lib/test.h"

enum { NODES = 5 };

/* Nodes 1 and 2 share a machine, and each of the others is alone. All disks have 1000 bytes. */
static unsigned count_warnings(size_t count, uint64_t used)
{
    struct doctor doctor CLOSED_BY(doctor_release) = {0};
    Railgun__ClusterNodeInfo nodes[NODES];
    Railgun__ClusterNodeInfo *list[NODES];
    for (uint32_t i = 0; i < NODES; i++) {
        nodes[i] = (Railgun__ClusterNodeInfo){.node = i + 1,
                                              .machine = i < 2 ? borrowed("large") : NULL,
                                              .disk_bytes = 1000,
                                              .disk_used = used};
        list[i] = &nodes[i];
    }
    doctor_check_room(&doctor, &(Railgun__ClusterOk){.n_nodes = count, .nodes = list});
    for (unsigned i = 0; i < doctor.count; i++) {
        ck_assert_ptr_nonnull(strstr(buf_text(&doctor.findings[i].problem), "machine large"));
    }
    return doctor.count;
}

TEST(with_three_machines_siblings_need_room_for_each_other)
{
    ck_assert_uint_eq(count_warnings(4, 425), 0);
    ck_assert_uint_eq(count_warnings(4, 426), 2);
    ck_assert_uint_eq(count_warnings(4, 900), 2);
    ck_assert_uint_eq(count_warnings(3, 900), 0);
    ck_assert_uint_eq(count_warnings(5, 900), 0);
}
