# One member whose data vanish with its pod, and come back from its backup. kubectl apply -n <namespace> -f without-volume.yaml
# A node that is drained costs no write, one that dies about the last second. Applications use http://quorate-small:2379.
apiVersion: v1
kind: Service
metadata:
  name: quorate-small
  labels: { app.kubernetes.io/name: quorate-small }
spec:
  selector: { app.kubernetes.io/name: quorate-small }
  ports:
    - { name: client, port: 2379 }
---
# Not a Deployment: two pods at the same time would be two stores.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate-small
  labels: { app.kubernetes.io/name: quorate-small }
spec:
  serviceName: quorate-small
  # More would not be one cluster.
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: quorate-small }
  template:
    metadata:
      labels: { app.kubernetes.io/name: quorate-small }
    spec:
      # When the pod is ended in order, its backup is finished first, which may take 20 s.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: quorate
          # Yours: docker build -t registry.example/quorate:0.2.0 .
          image: registry.example/quorate:0.2.0
          args:
            - --data-dir=/var/lib/quorate/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://quorate-small:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            # Your bucket: docs/backup.md. When the pod restores or refuses to start: docs/restore-at-start.md.
            - --backup-to=s3://my-backups/quorate-small
            - --restore-from=s3://my-backups/quorate-small
          # AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION; or a service account with a role.
          envFrom:
            - secretRef: { name: quorate-bucket }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: metrics, containerPort: 2381 }
          # Restoring takes its time: this is ten minutes.
          startupProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
      volumes:
        - name: data
          emptyDir: {}
