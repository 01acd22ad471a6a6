# This job loads the FDA's drug directory. It runs on weekend nights, because a changed drug makes the scheduler count all
# patients again. Sunday's run is the only retry, because the FDA blocks clients that ask often.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: pmp-drugs
  labels: { app: pmp, role: drugs }
spec:
  schedule: "30 4 * * 6,0"
  timeZone: America/New_York
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels: { app: pmp, role: drugs }
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 7200
      template:
        metadata:
          labels: { app: pmp, role: drugs }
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
            - name: drugs
              image: pmp
              args: [drugs, update]
              env:
                - { name: PMP_SETTINGS_FILE, value: /etc/pmp/pmp.toml }
                - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
              resources: { requests: { cpu: 200m, memory: 256Mi }, limits: { memory: 2Gi } }
              securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              volumeMounts:
                - { name: settings, mountPath: /etc/pmp, readOnly: true }
                - { name: temporary, mountPath: /tmp }
                - { name: temporary, mountPath: /data, readOnly: true }
          volumes:
            - { name: settings, secret: { secretName: pmp, defaultMode: 0440 } }
            - { name: temporary, emptyDir: {} }
