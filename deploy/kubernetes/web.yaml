# The web process serves the HTTP API, the console and the whole site's metrics. See the comments in worker.yaml.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pmp-web
  labels: { app: pmp, role: web }
spec:
  replicas: 2
  selector:
    matchLabels: { app: pmp, role: web }
  template:
    metadata:
      labels: { app: pmp, role: web }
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
        - name: web
          image: pmp
          args: [web]
          env:
            - { name: PMP_SETTINGS_FILE, value: /etc/pmp/pmp.toml }
            - { name: SSL_CERT_FILE, value: /etc/pmp/ca.crt }
            - { name: PMP_HEALTH_LISTEN, value: "0.0.0.0:9464" }
            - { name: PMP_ENTRANCE_LISTEN, value: "0.0.0.0:8080" }
            # Enter the addresses of your ingress, such as 10.42.7.0/24. Otherwise all clients share one limit on failed logins.
            - { name: FORWARDED_ALLOW_IPS, value: 127.0.0.1 }
          ports:
            - { name: health, containerPort: 9464 }
            - { name: api, containerPort: 8080 }
          startupProbe: { httpGet: { path: /live, port: health }, periodSeconds: 5, failureThreshold: 120 }
          livenessProbe: { httpGet: { path: /live, port: health }, periodSeconds: 20, timeoutSeconds: 10 }
          # The API still queues messages while the database is unavailable, but /ready would take it out of service.
          readinessProbe: { httpGet: { path: /live, port: health }, timeoutSeconds: 5 }
          resources: { requests: { cpu: 200m, memory: 256Mi }, limits: { memory: 1Gi } }
          securityContext: { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: settings, mountPath: /etc/pmp, readOnly: true }
            - { name: temporary, mountPath: /tmp }
            - { name: temporary, mountPath: /data, readOnly: true }
      volumes:
        - { name: settings, secret: { secretName: pmp, defaultMode: 0440 } }
        - { name: temporary, emptyDir: {} }
---
apiVersion: v1
kind: Service
metadata:
  name: pmp-api
  labels: { app: pmp, role: web }
spec:
  selector: { app: pmp, role: web }
  ports:
    - { name: api, port: 8080, targetPort: api }
