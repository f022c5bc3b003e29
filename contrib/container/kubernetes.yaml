# Three nodes in Kubernetes. Push the image to a registry that your machines pull from, and write its name there for
# `image: kvd`; or load it into each machine. The nodes prove to each other that they know a secret, and every client
# has to log in, also from inside a pod: a service mesh delivers all connections from there.
#
#   kvd --make-secret cluster.secret
#   kvd --make-secret password            # of the administrator `admin`
#   kubectl create secret generic kvd --from-file=cluster.secret --from-file=password
#   kubectl apply -f contrib/container/kubernetes.yaml
#   kubectl rollout status statefulset/kvd
#   kubectl exec kvd-0 -- kvctl user add app =rw
#
# Clients in the same namespace use kv://app@kvd-0.kvd,kvd-1.kvd,kvd-2.kvd/, others add .NAMESPACE.svc to each host.
# Prometheus needs a token, see contrib/monitoring.
# The probes need no login, and work without TLS also where tls = require.
apiVersion: v1
kind: Service
metadata:
  name: kvd
  labels: { app: kvd }
spec:
  clusterIP: None
  # The nodes find each other by these names before they are ready.
  publishNotReadyAddresses: true
  selector: { app: kvd }
  ports:
    - { name: clients, port: 7400 }
    - { name: nodes, port: 8400 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: kvd }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvd
spec:
  serviceName: kvd
  replicas: 3
  # All at once: the first one waits for the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: kvd }
  template:
    metadata:
      labels: { app: kvd }
    spec:
      terminationGracePeriodSeconds: 90
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 970
        runAsGroup: 970
        fsGroup: 970
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: kvd }
      initContainers:
        # Kubernetes gives files of a secret to a group; kvd wants its own.
        - name: secret
          image: kvd
          imagePullPolicy: IfNotPresent
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          command: [install, -m, "600", /secret/cluster.secret, /secret/password, /run/kvd/]
          volumeMounts:
            - { name: secret, mountPath: /secret }
            - { name: run, mountPath: /run/kvd }
      containers:
        - name: kvd
          image: kvd
          imagePullPolicy: IfNotPresent
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - { name: KVD_NODE_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            # Followers send clients to this name, so it has to resolve in every namespace.
            - { name: KVD_ADVERTISE_ADDRESS, value: $(KVD_NODE_NAME).kvd.$(NAMESPACE).svc }
            - { name: KVD_LISTEN_ADDRESSES, value: "*" }
            - { name: KVD_PEER_ADVERTISE_ADDRESS, value: $(KVD_NODE_NAME).kvd }
            - { name: KVD_PEER_PORT, value: "8400" }
            - { name: KVD_PEER_LISTEN_ADDRESSES, value: "*" }
            - { name: KVD_CLUSTER_MEMBERS, value: "kvd-0@kvd-0.kvd:8400,kvd-1@kvd-1.kvd:8400,kvd-2@kvd-2.kvd:8400" }
            - { name: KVD_PEER_SECRET_FILE, value: /run/kvd/cluster.secret }
            - { name: KVD_FIRST_AUTH, value: required }
            - { name: KVD_FIRST_USER, value: admin }
            - { name: KVD_FIRST_PASSWORD_FILE, value: /run/kvd/password }
            # kvctl in a pod logs in as the administrator.
            - { name: KVD_USER, value: admin }
            - { name: KVD_PASSWORD_FILE, value: /run/kvd/password }
          ports:
            - { name: clients, containerPort: 7400 }
            - { name: nodes, containerPort: 8400 }
          # A node that waits for the others, or replays its log, is not to be restarted: it has an hour.
          startupProbe: { httpGet: { path: /livez, port: clients }, periodSeconds: 5, failureThreshold: 720 }
          livenessProbe: { httpGet: { path: /livez, port: clients }, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe:
            { httpGet: { path: /readyz, port: clients }, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 4 }
          resources:
            requests: { memory: 1Gi }
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvd }
            - { name: run, mountPath: /run/kvd }
      volumes:
        - name: secret
          secret: { secretName: kvd }
        - name: run
          emptyDir: { medium: Memory }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
