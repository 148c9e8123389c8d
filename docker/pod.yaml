# One node as a pod: a container for each daemon. They share /run/railgun, where their sockets are.
#   podman kube play docker/pod.yaml
#   kubectl apply -f docker/volume.yaml -f docker/pod.yaml
# The images must be on the machine that runs the pod. To take them from your registry, change image
# and imagePullPolicy.
# Programs connect to port 7470 of the pod, and need a token. This adds a user, and prints its
# connection string; if the name railgun does not lead to the pod, replace it in the string:
#   podman exec railgun-frontd adminctl user add shop --role write,consume,admin
#   kubectl exec railgun -c frontd -- adminctl user add shop --role write,consume,admin
# For NATS, Kafka and AMQP clients, turn on the container at the end:
#   sed -i 's/^    #|/   /' docker/pod.yaml
# To upgrade, change only the images: this file also sets who may connect.
apiVersion: v1
kind: Pod
metadata:
  name: railgun
  labels:
    app: railgun
spec:
  # Daemons finish their open work, for at most 30 s.
  terminationGracePeriodSeconds: 40
  securityContext:
    runAsNonRoot: true
    runAsUser: 7470
    runAsGroup: 7470
    fsGroup: 7470
    seccompProfile: {type: RuntimeDefault}
  volumes:
    - name: run
      emptyDir: {}
    - name: data
      persistentVolumeClaim:
        claimName: railgun-data
    # frontd reads what strangers send, so it does not get the volume with the keys and records.
    # What it keeps here, it can fetch again.
    - name: railgun-frontd
      emptyDir: {}
  containers:
    - name: raftd
      image: railgun/raftd:latest
      imagePullPolicy: Never
      args: ["--set=http.address=::"]
      livenessProbe:
        httpGet: {path: /livez, port: 8473}
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: 8473}
      # Reading the journal may take long.
      startupProbe:
        httpGet: {path: /livez, port: 8473}
        failureThreshold: 360
      resources:
        limits: {memory: 192Mi}
      env: &isolated [{name: RAILGUN_ISOLATED, value: "true"}]
      securityContext: &secure
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts: &volumes
        - {name: run, mountPath: /run/railgun}
        - {name: data, mountPath: /var/lib/railgun}
    - name: tierd
      image: railgun/tierd:latest
      imagePullPolicy: Never
      args: ["--set=http.address=::"]
      livenessProbe:
        httpGet: {path: /livez, port: 8474}
        failureThreshold: 6
      resources:
        limits: {memory: 1Gi}
      env: *isolated
      securityContext: *secure
      volumeMounts: *volumes
    - name: logd
      image: railgun/logd:latest
      imagePullPolicy: Never
      args: ["--set=http.address=::"]
      livenessProbe:
        httpGet: {path: /livez, port: 8471}
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: 8471}
      # Reading the journal may take long.
      startupProbe:
        httpGet: {path: /livez, port: 8471}
        failureThreshold: 360
      resources:
        limits: {memory: 640Mi}
      env: *isolated
      securityContext: *secure
      volumeMounts: *volumes
    - name: routerd
      image: railgun/routerd:latest
      imagePullPolicy: Never
      args: ["--set=http.address=::"]
      livenessProbe:
        httpGet: {path: /livez, port: 8472}
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: 8472}
      resources:
        limits: {memory: 768Mi}
      env: *isolated
      securityContext: *secure
      volumeMounts: *volumes
    - name: pushd
      image: railgun/pushd:latest
      imagePullPolicy: Never
      # Add --set=push.allow=NETWORK for receivers at private addresses.
      args: ["--set=http.address=::"]
      livenessProbe:
        httpGet: {path: /livez, port: 8475}
        failureThreshold: 6
      resources:
        limits: {memory: 1Gi}
      env: *isolated
      securityContext: *secure
      volumeMounts: *volumes
    - name: frontd
      image: railgun/frontd:latest
      imagePullPolicy: Never
      args:
        # All addresses, in IPv4 and IPv6.
        - "--set=http.address=::"
        - "--set=listen.address=::"
        # With true and a role such as operator, programs need neither TLS nor a token.
        - --set=insecure_listen=false
        - --set=listen.local=none
      ports:
        - containerPort: 7470
      livenessProbe:
        httpGet: {path: /livez, port: 8470}
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: 8470}
      resources:
        limits: {memory: 1Gi}
      env: *isolated
      securityContext: *secure
      volumeMounts: &own
        - {name: run, mountPath: /run/railgun}
        - {name: railgun-frontd, mountPath: /var/lib/railgun}
    # The gateway. Clients must reach the pod by the name railgun. For another name or address, add
    # --set=listen.advertise=HOST.
    #| - name: gateway
    #|   image: railgun/frontd:latest
    #|   imagePullPolicy: Never
    #|   args: ["--instance=gateway", "--set=nats.enabled=true", "--set=kafka.enabled=true",
    #|          "--set=amqp.enabled=true",
    #|          "--set=http.address=::", "--set=listen.address=::", "--set=listen.local=none"]
    #|   ports: [{containerPort: 4222}, {containerPort: 9092}, {containerPort: 5672},
    #|           {containerPort: 5671}, {containerPort: 15672}]
    #|   livenessProbe:
    #|     httpGet: {path: /livez, port: 8620}
    #|     periodSeconds: 2
    #|     timeoutSeconds: 2
    #|     failureThreshold: 5
    #|     terminationGracePeriodSeconds: 1
    #|   resources: {limits: {memory: 1Gi}}
    #|   env: *isolated
    #|   securityContext: *secure
    #|   volumeMounts: *own
