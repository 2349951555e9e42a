{{- $files := include "quorate.tlsFiles" . | fromJson }}
{{- $volumes := include "quorate.clientVolumes" . | fromYamlArray -}}
# `helm test`: logs in through the Service, and requires a linearizable read and that every member serves.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.name" . }}-test-doctor
  labels: {{ include "quorate.taskLabels" (list . "test") }}
  annotations: { helm.sh/hook: test }
spec:
  {{- include "quorate.taskPod" . | nindent 2 }}
  containers:
    - name: doctor
      {{- include "quorate.image" . | nindent 6 }}
      # The image has no shell. Doctor's other findings, such as a missing backup, are only logged.
      command:
        - node
        - --eval
        - |
          const env = { ...process.env, ETCDCTL_ENDPOINTS: '{{ include "quorate.serviceUrl" . }}' };
          {{- if .Values.tls.secretName }}
          const ca = '/etc/quorate/tls/{{ $files.ca }}';
          env.ETCDCTL_CACERT = fs.existsSync(ca) ? ca : '/etc/quorate/tls/{{ $files.cert }}';
          {{- if .Values.tls.requireClientCertificate }}
          env.ETCDCTL_CERT = '/etc/quorate/tls/{{ $files.cert }}';
          env.ETCDCTL_KEY = '/etc/quorate/tls/{{ $files.key }}';
          {{- end }}
          {{- end }}
          {{- if (.Values.auth).secretName }}
          env.ETCDCTL_USER = 'root';
          env.ETCDCTL_PASSWORD = fs.readFileSync('/etc/quorate/auth/password', 'utf8').replace(/^\uFEFF|\r?\n$/g, '');
          {{- end }}
          const args = ['doctor', '--write-out=json', '--dial-timeout=20s', '--command-timeout=20s'];
          const { stdout } = child_process.spawnSync('quorate', args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
          const { checks = [] } = JSON.parse(String(stdout) || '{}');
          for (const { name, findings } of checks)
            for (const { status, members, evidence } of findings) console.log(status, name, String(members), evidence);
          const isOk = (wanted) => checks.some(({ name, status }) => name === wanted && status === 'ok');
          process.exitCode = isOk('members') && isOk('quorum') ? 0 : 1;
      resources: { requests: { cpu: 50m, memory: 128Mi }, limits: { cpu: '1', memory: 256Mi } }
      securityContext:
        {{- include "quorate.containerSecurityContext" . | nindent 8 }}
  {{- with $volumes }}
      volumeMounts:
        {{- range . }}
        - { name: {{ .name }}, mountPath: /etc/quorate/{{ .name }}, readOnly: true }
        {{- end }}
  volumes: {{ toJson . }}
  {{- end }}
