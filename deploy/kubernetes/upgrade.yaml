# This job creates or updates the tables and the queues, and then checks the site. Run it while all processes are stopped.
apiVersion: batch/v1
kind: Job
metadata:
  name: pmp-upgrade
  labels: { app: pmp, role: upgrade }
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: { app: pmp, role: upgrade }
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: migrate
          image: pmp
          args: [migrate]
          env:
            - { name: PMP_SETTINGS_FILE, value: /etc/pmp/pmp.toml }
            - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
          resources: { requests: { cpu: 200m, memory: 256Mi }, limits: { memory: 2Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: settings, mountPath: /etc/pmp, readOnly: true }
            - { name: temporary, mountPath: /tmp }
            - { name: temporary, mountPath: /data, readOnly: true }
        - name: declare
          image: pmp
          # Add --no-journal if your RabbitMQ has no streams, as with Amazon MQ.
          args: [topology, declare]
          env:
            - { name: PMP_SETTINGS_FILE, value: /etc/pmp/pmp.toml }
            - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
          resources: { requests: { cpu: 200m, memory: 256Mi }, limits: { memory: 2Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: settings, mountPath: /etc/pmp, readOnly: true }
            - { name: temporary, mountPath: /tmp }
            - { name: temporary, mountPath: /data, readOnly: true }
      containers:
        - name: doctor
          image: pmp
          args: [doctor]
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
