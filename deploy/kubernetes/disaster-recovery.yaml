# Templates for `kubectl create job --from`. They are suspended, and their date does not exist, so they never run by themselves.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dure-restore
spec:
  suspend: true
  schedule: "0 0 31 2 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          serviceAccountName: dure
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: restore
              image: dure
              command: [node, /etc/dure/scripts/restore.mjs]
              env:
                # A file in /backups. Empty means the newest one.
                - { name: BACKUP, value: "" }
                # The pod whose volume this job fills.
                - { name: POD_NAME, value: dure-0 }
                - name: POD_NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - name: PEER_DOMAIN
                  value: dure-peers.$(POD_NAMESPACE).svc
              resources:
                requests: { cpu: 500m, memory: 2Gi }
                limits: { memory: 2Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: data, mountPath: /data }
                - { name: backups, mountPath: /backups, readOnly: true }
                - { name: scripts, mountPath: /etc/dure/scripts, readOnly: true }
          volumes:
            - name: data
              persistentVolumeClaim: { claimName: data-dure-0 }
            - name: backups
              persistentVolumeClaim: { claimName: dure-backups }
            - name: scripts
              configMap: { name: dure-scripts }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dure-recover
spec:
  suspend: true
  schedule: "0 0 31 2 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: recover
              image: dure
              command: [node, /opt/dure/node_modules/dure/bin/dure.js, recover]
              args: [--directory, /data/node, --yes-lose-unconfirmed-writes]
              resources:
                requests: { cpu: 500m, memory: 2Gi }
                limits: { memory: 2Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: data, mountPath: /data }
          volumes:
            # Replace data-survivor with the claim that is left, such as data-dure-2.
            - name: data
              persistentVolumeClaim: { claimName: data-survivor }
