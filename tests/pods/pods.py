"""Makes the pods that Kubernetes would make from FOLDER/all.yaml, in a form that podman
understands. Usage: pods.py FOLDER NAME-SERVER TAG. Writes them to FOLDER; the secret is in
FOLDER/shared."""
import copy
import os
import sys

import yaml  # type: ignore[import]

folder, name_server, tag = sys.argv[1:]
with open(folder + "/all.yaml", encoding="utf-8") as file:
    stateful_set = next(item for item in yaml.safe_load_all(file) if item["kind"] == "StatefulSet")

for number in range(stateful_set["spec"]["replicas"]):
    name = f"railgun-{number}"
    spec = copy.deepcopy(stateful_set["spec"]["template"]["spec"])
    # Podman would wait for the end of an init container.
    spec["containers"] = spec.pop("initContainers") + spec["containers"]
    for container in spec["containers"]:
        container.pop("restartPolicy", None)
        container.pop("ports", None)  # podman would open them on this machine, too
        container.pop("lifecycle", None)  # podman ignores it: three.sh drains
        container["image"] = container["image"].replace(":latest", ":" + tag)
        for probe in ("livenessProbe", "readinessProbe", "startupProbe"):
            del container[probe]
        for mount in container["volumeMounts"]:
            mount["name"] = mount.pop("subPath", mount["name"])  # older podmans ignore subPath
            mount["name"] += f"-{number}"  # podman's pods share volumes with the same name
        for item in container.get("env", []):
            if item.pop("valueFrom", None) == {"fieldRef": {"fieldPath": "spec.nodeName"}}:
                item["value"] = f"m{number}"
        variables = [item for item in container.get("env", []) if "value" in item]
        for item in variables:
            value = item["value"].replace("$(POD_NAME)", name)
            item["value"] = value.replace("$(POD_NAMESPACE)", "default")
        container["env"] = variables
    data = f"{folder}/data-{number}"
    for path in data, data + "/frontd":
        os.mkdir(path)
        os.chown(path, 7470, 7470)
    spec["volumes"] = [
        {"name": f"run-{number}", "emptyDir": {}},
        {"name": f"data-{number}", "hostPath": {"path": data}},
        {"name": f"frontd-{number}", "hostPath": {"path": data + "/frontd"}},
        {"name": f"no-token-{number}", "emptyDir": {}},
        {"name": f"secret-{number}", "hostPath": {"path": folder + "/shared"}},
    ]
    spec["dnsConfig"] = {
        "nameservers": [name_server],
        "searches": ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"],
        "options": [{"name": "ndots", "value": "5"}],
    }
    del spec["topologySpreadConstraints"], spec["enableServiceLinks"], spec["serviceAccountName"]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
    with open(f"{folder}/{name}.yaml", "w", encoding="utf-8") as file:
        yaml.safe_dump(pod, file)
