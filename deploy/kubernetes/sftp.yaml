# The SFTP server. Its volume has the host key and the waiting uploads, so encrypt it and back up the key.
# The Secret pmp-sftp has sftp.toml and the optional ca.crt. See the comments in worker.yaml.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pmp-sftp
  labels: { app: pmp, role: sftp }
spec:
  serviceName: pmp-sftp
  replicas: 1
  selector:
    matchLabels: { app: pmp, role: sftp }
  template:
    metadata:
      labels: { app: pmp, role: sftp }
    spec:
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: sftp
          image: pmp
          args: [sftp]
          env:
            - { name: PMP_SETTINGS_FILE, value: /etc/pmp/sftp.toml }
            - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
            - { name: PMP_SFTP_LISTEN, value: "0.0.0.0:2222" }
            - { name: PMP_SFTP_HOST_KEY, value: /data/host-key }
            - { name: PMP_SFTP_SPOOL, value: /data/spool }
          ports:
            - { name: sftp, containerPort: 2222 }
          readinessProbe: { tcpSocket: { port: sftp } }
          resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 1Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: settings, mountPath: /etc/pmp, readOnly: true }
            - { name: temporary, mountPath: /tmp }
            - { name: data, mountPath: /data }
      volumes:
        - { name: settings, secret: { secretName: pmp-sftp, defaultMode: 0440 } }
        - { name: temporary, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 8Gi } }
---
apiVersion: v1
kind: Service
metadata:
  name: pmp-sftp
  labels: { app: pmp, role: sftp }
spec:
  type: LoadBalancer
  # This preserves the clients' addresses, by which failed logins are limited.
  externalTrafficPolicy: Local
  selector: { app: pmp, role: sftp }
  ports:
    - { name: sftp, port: 22, targetPort: sftp }
