apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dure
spec:
  # At least 3. Pods 0 to 2 found the cluster, and further pods join it.
  replicas: 3
  serviceName: dure-peers
  # With OrderedReady, pod 1 would wait for pod 0, which cannot become ready without a majority.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # This counts pods that are already down, but needs the feature gate MaxUnavailableStatefulSet.
    # Without the gate, only the preStop hook protects the majority.
    rollingUpdate: { maxUnavailable: 1 }
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: dure
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dure
    spec:
      serviceAccountName: dure
      enableServiceLinks: false
      # The preStop hook takes up to 4 minutes of this.
      terminationGracePeriodSeconds: 270
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: dure
      # A volume keeps its pod in the zone where it first ran, so the first placement must be right.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: dure
      containers:
        - name: dure
          image: dure
          command: [node, /etc/dure/scripts/start.mjs]
          # Options of `dure node`. The script adds the node's identity, addresses, directory and certificates.
          args: [--log-level, info]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Kubernetes 1.35 and later copy this label from the machine to the pod. Otherwise it is empty.
            - name: POD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: PEER_DOMAIN
              value: dure-peers.$(POD_NAMESPACE).svc
          ports:
            - { name: peer, containerPort: 7001 }
            - { name: https, containerPort: 8080 }
          # The health routes need a client certificate, which an httpGet probe cannot present.
          startupProbe:
            exec:
              command: [node, /etc/dure/scripts/probe.mjs, live]
            periodSeconds: 5
            timeoutSeconds: 5
            # 30 minutes, because a pod with an empty volume may have to wait for a majority.
            failureThreshold: 360
          livenessProbe:
            exec:
              command: [node, /etc/dure/scripts/probe.mjs, live]
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [node, /etc/dure/scripts/probe.mjs, ready]
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [node, /etc/dure/scripts/pre-stop.mjs]
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: certificates, mountPath: /etc/dure/certificates, readOnly: true }
            - { name: scripts, mountPath: /etc/dure/scripts, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: certificates
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: { name: dure-certificates }
              # The scripts and commands in this pod present a node's certificate, so the administrator's stays offline.
              - secret:
                  name: dure-certificates
                  items:
                    - { key: node-1.crt, path: client.crt }
                    - { key: node-1.key, path: client.key }
        - name: scripts
          configMap: { name: dure-scripts }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: dure
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
