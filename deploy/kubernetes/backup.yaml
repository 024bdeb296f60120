apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dure-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 50Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dure-backup
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 4
      activeDeadlineSeconds: 21600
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
            - name: backup
              image: dure
              # Old files are deleted first, or a full volume would stop all backups. The newest backup is always kept.
              command:
                - sh
                - -ec
                - |
                  newest=`ls -t /backups/*.dure 2>/dev/null | head -n 1`
                  find /backups -maxdepth 1 -type f -name '*.dure*' ! -path "$newest" -mtime "+$KEEP_DAYS" -print -delete
                  node /opt/dure/node_modules/dure/bin/dure.js backup "/backups/`date -u +%Y%m%dT%H%M%SZ`.dure" \
                    --http dure:8080 --certificates /etc/dure/certificates --timeout-ms 30000
              env:
                - { name: KEEP_DAYS, value: "14" }
              resources:
                requests: { cpu: 100m, memory: 512Mi }
                limits: { memory: 512Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: certificates, mountPath: /etc/dure/certificates, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: dure-backups }
            - name: certificates
              secret:
                secretName: dure-certificates
                defaultMode: 288 # 0440
                items:
                  - { key: authority.crt, path: authority.crt }
                  # The certificate of the user `backup`, who can only take backups.
                  - { key: backup.crt, path: client.crt }
                  - { key: backup.key, path: client.key }
