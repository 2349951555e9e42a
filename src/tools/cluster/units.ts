/** The texts of the systemd units. */

/** The effect of the unit's ProtectHome and PrivateTmp. */
export function isHiddenFromService(path: string): boolean {
  return /^\/(?:root|home|run\/user|tmp|var\/tmp)(?:\/|$)/.test(path);
}

/** deploy/systemd/quorate.service explains each line, and a test keeps the two equal. */
export const MEMBER_UNIT = `[Unit]
Description=quorate, an etcd v3 server
Documentation=file:/opt/quorate/README.md
Wants=network-online.target
After=network-online.target remote-fs.target

[Service]
Type=notify
NotifyAccess=all
TimeoutStartSec=infinity
User=quorate
ExecStart=/opt/quorate/quorate --config-file=/etc/quorate/quorate.yaml
Restart=on-failure
RestartPreventExitStatus=0
RestartSec=2
TimeoutStopSec=30
StateDirectory=quorate
StateDirectoryMode=0700
LimitNOFILE=65536
OOMScoreAdjust=-900

NoNewPrivileges=yes
ProtectSystem=full
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
LockPersonality=yes
CapabilityBoundingSet=

[Install]
WantedBy=multi-user.target
`;

export const RENEWAL_TIMER = `[Unit]
Description=Daily check of quorate's certificates

[Timer]
OnCalendar=daily
RandomizedDelaySec=1h
Persistent=yes

[Install]
WantedBy=timers.target
`;

export function renewalUnit(program: readonly string[]): string {
  return `[Unit]
Description=Renews quorate's certificates, and fails if one that it cannot renew expires soon

[Service]
Type=oneshot
ExecStart=${commandLine([...program, 'certs', 'renew', '--if-due'])}
`;
}

/** What differs between machines. As a drop-in, it also applies to a unit that was installed by hand. */
export function memberDropIn(
  command: readonly string[],
  environmentFile: string,
  variables: readonly string[] = [],
): string {
  return [
    '[Service]',
    'ExecStart=',
    `ExecStart=${commandLine(command)}`,
    ...variables.map((variable) => `Environment=${quoted(variable)}`),
    `EnvironmentFile=-${environmentFile}`,
    '',
  ].join('\n');
}

/**
 * systemd fails a start if a path in ReadWritePaths is on a dead mount, so only folders that ProtectSystem=full covers are
 * listed. This also overrides the unit of release 0.4.0, which lists the backup's.
 */
export function foldersDropIn(dirs: readonly string[]): string {
  const covered = dirs.filter((dir) => /^\/(?:usr|etc|boot|efi)\//.test(dir));
  const paths = ['', ...covered.map((dir) => quoted(`-${dir}`))].map((path) => `ReadWritePaths=${path}`);
  return ['[Service]', 'ProtectSystem=full', ...paths, ''].join('\n');
}

function commandLine(words: readonly string[]): string {
  return words.map((word) => quoted(word).replaceAll('$', '$$$$')).join(' ');
}

function quoted(word: string): string {
  return /^[\w=./-]+$/.test(word) ? word : JSON.stringify(word).replaceAll('%', '%%');
}
