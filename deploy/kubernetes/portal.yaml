# The portal. Its volume has the cached pages of sessions. Several replicas would have to share it.
# The Secret pmp-portal has portal.toml and the optional ca.crt. See the comments in worker.yaml.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pmp-portal
  labels: { app: pmp, role: portal }
spec:
  serviceName: pmp-portal
  replicas: 1
  selector:
    matchLabels: { app: pmp, role: portal }
  template:
    metadata:
      labels: { app: pmp, role: portal }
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
        - name: portal
          image: pmp
          args: [portal]
          env:
            - { name: PMP_SETTINGS_FILE, value: /etc/pmp/portal.toml }
            - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
            - { name: PMP_PORTAL_LISTEN, value: "0.0.0.0:8480" }
            - { name: PMP_PORTAL_DOCUMENTS, value: /data/documents }
            # Enter the addresses of your ingress, such as 10.42.7.0/24. Otherwise all clients share one limit on failed logins.
            - { name: FORWARDED_ALLOW_IPS, value: 127.0.0.1 }
          ports:
            - { name: portal, containerPort: 8480 }
          # /health also fails while the workers are stopped, when the portal should still tell its users so.
          readinessProbe: { tcpSocket: { port: portal } }
          resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 1Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: settings, mountPath: /etc/pmp, readOnly: true }
            - { name: temporary, mountPath: /tmp }
            - { name: data, mountPath: /data }
      volumes:
        - { name: settings, secret: { secretName: pmp-portal, defaultMode: 0440 } }
        - { name: temporary, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
---
apiVersion: v1
kind: Service
metadata:
  name: pmp-portal
  labels: { app: pmp, role: portal }
spec:
  selector: { app: pmp, role: portal }
  ports:
    - { name: portal, port: 8480, targetPort: portal }
