/** `quorate health`: checks whether a server is ready. Meant for container images that have no other HTTP client. */
import { redactUrl } from '#core/base/redact-url.ts';
import { messageOf } from '#core/base/thrown.ts';
import { readFileSync } from 'node:fs';
import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { isIPv6 } from 'node:net';
import { join, resolve as resolvePath } from 'node:path';
import { DEFAULT_CIPHERS } from 'node:tls';
import { splitZone } from '#core/base/ip-address.ts';
import { allowingWeakKeys } from '#core/base/tls-ciphers.ts';
import { parseCommandLine } from '#adapters/config/command-line.ts';
import { withoutProgram } from '#adapters/config/commands.ts';
import type { NamedFile } from '#core/ports/tls-settings.ts';
import type { ServerConfig } from '#adapters/config/server-config.ts';
import type { UrlAddress } from '#adapters/config/url-address.ts';
import { findOption } from '#adapters/config/options.ts';
import { argumentsIn } from '#adapters/platform/process-name.ts';
import { tlsPair } from '#adapters/x509/pem.ts';

const PATH = '/readyz';
const TIMEOUT_MS = 4000;

export interface HealthResult {
  readonly isHealthy: boolean;
  /** The response body, or the reason why the request failed. */
  readonly text: string;
}

interface Probe {
  /** `http://host:port/path`, or https. */
  readonly url: string;
  /** To connect to instead of the URL's host: an IPv6 address with its zone. */
  readonly host?: string;
  readonly socketPath?: string;
  /** Client certificate, presented if the server requests one. */
  readonly certFile?: NamedFile;
  readonly keyFile?: NamedFile;
}

/** Probes a URL. Without a path, it requests /readyz. */
export function healthAt(url: string): Promise<HealthResult> {
  const target = splitZone(url);
  const parsed = URL.parse(target.url);
  if (parsed === null || !['http:', 'https:'].includes(parsed.protocol)) {
    const text = `invalid value ${JSON.stringify(redactUrl(url))} for --url: use a URL such as http://127.0.0.1:2379`;
    return Promise.resolve({ isHealthy: false, text });
  }
  const { origin, pathname } = parsed;
  return sendProbe({ ...target, url: `${origin}${pathname === '/' ? PATH : pathname}` });
}

/** Probes the default URL, and this machine's member if nothing responds there. */
export async function defaultHealth(url: string): Promise<HealthResult> {
  const result = await healthAt(url);
  // Only the text of a failed request begins with the URL.
  if (!result.text.startsWith(url)) return result;
  const config = await (await import('./client/local-member.ts')).localConfig();
  return config === undefined ? result : sendProbe(probeFor(config));
}

/**
 * Probes the server with this process ID. Its address comes from the flags, variables and configuration file that it
 * was started with.
 *
 * @param proc the mount point of procfs
 */
export async function healthOfProcess(pid: number, proc = '/proc'): Promise<HealthResult> {
  let probe: Probe;
  try {
    probe = probeFor(configOf(join(proc, String(pid))));
  } catch (error) {
    return { isHealthy: false, text: messageOf(error) };
  }
  return sendProbe(probe);
}

function configOf(processDir: string): ServerConfig {
  const commandLine = readFileSync(join(processDir, 'cmdline'), 'utf8');
  const variables = readFileSync(join(processDir, 'environ'), 'utf8').split('\0').slice(0, -1);
  const env = Object.fromEntries(
    variables.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]),
  );
  const flags = withoutProgram(argumentsIn(commandLine, needsValue));
  const command = parseCommandLine(
    flags,
    // The drop-in image takes this variable for itself, also beside a configuration file.
    { ...env, ETCD_ROOT_PASSWORD_FILE: undefined },
    (path) => readFileSync(resolvePath(join(processDir, 'cwd'), path)),
    () => true,
  );
  if (command.kind !== 'run')
    throw new Error(`that process is not a server: ${commandLine.replaceAll('\0', ' ').trimEnd()}`);
  return command.config;
}

function needsValue(argument: string): boolean {
  const [, name = ''] = /^--?(.+)/.exec(argument) ?? [];
  return (findOption(name)?.spec.type ?? 'bool') !== 'bool';
}

/** Prefers a URL without TLS, and a metrics URL over a client URL. */
function probeFor(config: ServerConfig): Probe {
  const clientUrls = config.listenClientHttpUrls.length > 0 ? config.listenClientHttpUrls : config.listenClientUrls;
  const urls = [...config.listenMetricsUrls, ...clientUrls];
  const address = urls.find(({ secure }) => !secure) ?? urls[0];
  if (address === undefined) throw new Error('the server listens nowhere');
  const pair = address.secure ? config.clientTls?.own : undefined;
  return {
    ...probeTarget(address),
    ...(pair !== undefined && { certFile: pair.certificate, keyFile: pair.key }),
  };
}

function probeTarget(address: UrlAddress): Pick<Probe, 'url' | 'host' | 'socketPath'> {
  const scheme = address.secure ? 'https' : 'http';
  if (address.kind === 'unix') return { url: `${scheme}://localhost${PATH}`, socketPath: address.path };
  const host = ['', '0.0.0.0', '::'].includes(address.host) ? '127.0.0.1' : address.host;
  return splitZone(`${scheme}://${isIPv6(host) ? `[${host.replace('%', '%25')}]` : host}:${address.port}${PATH}`);
}

function sendProbe({ url, host, socketPath, certFile, keyFile }: Probe): Promise<HealthResult> {
  return new Promise((resolve) => {
    const failed = (error: Error): void => resolve({ isHealthy: false, text: `${url}: ${error.message}` });
    const options = {
      timeout: TIMEOUT_MS,
      agent: false,
      // The probe checks readiness, not the server's identity.
      rejectUnauthorized: false,
      ciphers: allowingWeakKeys(DEFAULT_CIPHERS),
      ...(host !== undefined && { hostname: host }),
      ...(socketPath !== undefined && { socketPath }),
      ...(certFile && keyFile && tlsPair(readFileSync(certFile.path), readFileSync(keyFile.path))),
    };
    const request = (url.startsWith('https:') ? requestHttps : requestHttp)(url, options, (response) => {
      let text = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        text += chunk;
      });
      response.on('end', () => resolve({ isHealthy: response.statusCode === 200, text: text.trim() }));
      response.on('error', failed);
    });
    request.on('timeout', () => request.destroy(new Error(`no answer within ${TIMEOUT_MS} ms`)));
    request.on('error', failed);
    request.end();
  });
}
