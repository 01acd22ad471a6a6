# This job reads the bounces in an IMAP mailbox. The Secret pmp-imap has the variables that read_imap.py describes.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: pmp-bounces
  labels: { app: pmp, role: bounces }
spec:
  schedule: "*/2 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels: { app: pmp, role: bounces }
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 600
      template:
        metadata:
          labels: { app: pmp, role: bounces }
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: bounces
              image: pmp
              command: [python, /opt/bounces/read_imap.py]
              env:
                - { name: PMP_SETTINGS_FILE, value: /etc/pmp/pmp.toml }
                - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
              envFrom:
                - secretRef: { name: pmp-imap }
              resources: { requests: { cpu: 50m, memory: 128Mi }, limits: { memory: 1Gi } }
              securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              volumeMounts:
                - { name: settings, mountPath: /etc/pmp, readOnly: true }
                - { name: temporary, mountPath: /tmp }
                - { name: temporary, mountPath: /data, readOnly: true }
                - { name: script, mountPath: /opt/bounces, readOnly: true }
          volumes:
            - { name: settings, secret: { secretName: pmp, defaultMode: 0440 } }
            - { name: temporary, emptyDir: {} }
            - { name: script, configMap: { name: pmp-bounces } }
