/**
 * Runs a Kind cluster on quorate. `up` creates everything up to a working `kubectl get nodes`, and `down` removes it.
 * `up` reuses what exists, so it can be run again after an interruption.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { CommandFailed, repo, run, show, succeeds } from './commands.ts';
import { creationMarker, existingUsesTls, findMismatch, hasContext, wasInterrupted } from './existing-cluster.ts';
import { ensurePki } from './pki.ts';
import { configFile, kindConfig, type KindPlan, memberNames, runArguments, templateFile, type Wanted } from './plan.ts';

const USAGE = `usage: scripts/kind-up [options] [-- <flag of quorate>...]
       scripts/kind-down [--name <name>]

  --name <name>         of the Kind cluster (quorate)
  --members <1, 3, 5>   how many quorate (1)
  --no-tls              no mutual TLS, so every pod can read and write the store
  --image <image>       a quorate image that is there; otherwise it is built
  --node-image <image>  handed to kind create cluster --image
  --config <file>       a Kind configuration to use instead of deploy/kind/mutual-tls.yaml,
                        or of kind-config.yaml with --no-tls
`;
const NEEDED = [
  { command: 'docker', from: 'https://docs.docker.com/engine/install' },
  { command: 'kind', from: 'https://kind.sigs.k8s.io/docs/user/quick-start/#installation' },
  { command: 'kubectl', from: 'https://kubernetes.io/docs/tasks/tools' },
];
const READY_TIMEOUT_MS = 60_000;
const NODES_TIMEOUT_MS = 180_000;
const BUILT_IMAGE = 'quorate';

const startedMs = Date.now();

function say(text: string): void {
  process.stderr.write(`${`${((Date.now() - startedMs) / 1000).toFixed(0)}s`.padStart(5)}  ${text}\n`);
}

function checkTools(): void {
  for (const { command, from } of NEEDED) {
    if (spawnSync(command, ['version'], { stdio: 'ignore' }).error !== undefined) {
      throw new CommandFailed(`${command} is needed: ${from}`);
    }
  }
  if (!succeeds('docker', ['info'])) throw new CommandFailed('no Docker engine responds (docker info)');
}

/** Creates the network that kind would create, so that kind reuses it. */
function ensureNetwork(network: string): void {
  if (succeeds('docker', ['network', 'inspect', network])) return;
  const create = ['network', 'create', '--driver', 'bridge'];
  const masquerade = ['--opt', 'com.docker.network.bridge.enable_ip_masquerade=true'];
  // The subnet that kind gives to this network. The machine may lack IPv6.
  const ipv6 = ['--ipv6', '--subnet', 'fc00:f853:ccd:e793::/64'];
  if (network === 'kind' && succeeds('docker', [...create, ...masquerade, ...ipv6, network])) return;
  run('docker', [...create, ...masquerade, network]);
}

async function startMembers(plan: KindPlan): Promise<void> {
  say(`starting ${plan.size === 1 ? 'quorate' : `${plan.size} quorate`}`);
  ensureNetwork(plan.network);
  for (const member of memberNames(plan)) {
    if (!succeeds('docker', ['container', 'inspect', member])) run('docker', runArguments(plan, member));
    else run('docker', ['start', member]);
  }
  for (const member of memberNames(plan)) await untilReady(member);
}

async function untilReady(member: string): Promise<void> {
  if (await succeedsWithin(READY_TIMEOUT_MS, 'docker', ['exec', member, 'quorate', 'health', '--of-process', '1']))
    return;
  show('docker', ['logs', '--tail', '20', member]);
  throw new CommandFailed(`${member} does not become ready; its last lines are above`);
}

async function succeedsWithin(timeoutMs: number, command: string, args: readonly string[]): Promise<boolean> {
  const deadlineMs = Date.now() + timeoutMs;
  while (!succeeds(command, args)) {
    if (Date.now() > deadlineMs) return false;
    await sleep(250);
  }
  return true;
}

async function up(wanted: Wanted): Promise<void> {
  const { plan } = wanted;
  checkTools();
  const config = kindConfig(plan, readTemplate(wanted));
  if (wasInterrupted(plan)) {
    say(`the creation of the Kind cluster ${plan.name} was interrupted; starting over`);
    show('kind', ['delete', 'cluster', '--name', plan.name]);
  }
  const exists = run('kind', ['get', 'clusters']).split('\n').includes(plan.name);
  const mismatch = exists ? findMismatch(wanted, config) : undefined;
  if (mismatch !== undefined) {
    throw new CommandFailed(
      `the Kind cluster ${plan.name} exists already, and ${mismatch}. kind-up does not change an existing cluster.\n${startOver(plan)}`,
    );
  }
  if (wanted.builds) {
    say('building the image (a minute or two, the first time)');
    say(run('bash', [join(repo, 'scripts/docker/build-image.sh'), plan.image]));
  }
  if (exists) await resume(plan);
  else await create(wanted, config);
  await waitForNodes(plan);
  say(`done. Objects are in ${memberNames(plan).join(', ')}; scripts/kind-down${nameFlag(plan)} removes all of it.`);
}

function readTemplate({ plan, template }: Wanted): string {
  try {
    return readFileSync(template ?? join(repo, templateFile(plan)), 'utf8');
  } catch (error) {
    throw new CommandFailed(`--config: ${(error as Error).message}`);
  }
}

async function create({ plan, nodeImage }: Wanted, config: string): Promise<void> {
  // The data and certificates of an earlier cluster with this name must not be reused.
  removeMembers(plan);
  rmSync(plan.dir, { recursive: true, force: true });
  mkdirSync(plan.dir, { recursive: true });
  if (plan.tls) {
    say('certificates');
    await ensurePki(plan);
  }
  await startMembers(plan);
  writeFileSync(configFile(plan), config);
  say('creating the Kind cluster (some minutes, the first time)');
  writeFileSync(creationMarker(plan), '');
  const image = nodeImage === undefined ? [] : ['--image', nodeImage];
  try {
    show('kind', ['create', 'cluster', '--config', configFile(plan), ...image]);
  } finally {
    // After a failure, kind has removed the nodes itself. A signal ends this process without coming here.
    rmSync(creationMarker(plan));
  }
}

async function resume(plan: KindPlan): Promise<void> {
  say(`the Kind cluster ${plan.name} exists already; its containers keep their images`);
  rmSync(creationMarker(plan), { force: true });
  await startMembers(plan);
  run('docker', ['start', ...run('kind', ['get', 'nodes', '--name', plan.name]).split('\n')]);
  if (!hasContext(plan)) show('kind', ['export', 'kubeconfig', '--name', plan.name]);
}

async function waitForNodes(plan: KindPlan): Promise<void> {
  const context = ['--context', `kind-${plan.name}`];
  say('waiting for the nodes');
  try {
    // `kubectl wait` gives up at once while the API server of a restarted node is still starting.
    await succeedsWithin(NODES_TIMEOUT_MS, 'kubectl', [...context, 'get', '--raw=/readyz', '--request-timeout=10s']);
    const timeout = `--timeout=${NODES_TIMEOUT_MS / 1000}s`;
    show('kubectl', [...context, 'wait', '--for=condition=Ready', 'nodes', '--all', timeout]);
    show('kubectl', [...context, 'get', 'nodes']);
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    const logs = `\`kind export logs --name ${plan.name}\` collects its logs`;
    throw new CommandFailed(`${error.message}\nThe cluster does not become ready; ${logs}.\n${startOver(plan)}`);
  }
}

function startOver(plan: KindPlan): string {
  return `To start over, run scripts/kind-down${nameFlag(plan)}, which deletes the cluster and its data.`;
}

function down(plan: KindPlan): void {
  if (succeeds('kind', ['version'])) {
    say(`deleting the Kind cluster ${plan.name}`);
    show('kind', ['delete', 'cluster', '--name', plan.name]);
  }
  removeMembers(plan);
  rmSync(plan.dir, { recursive: true, force: true });
  say('done');
}

/** Also removes their volumes. */
function removeMembers({ name }: KindPlan): void {
  const isOurs = new RegExp(`^${name.replaceAll('.', '\\.')}-etcd-\\d+$`);
  const ours = (...list: string[]): string[] =>
    run('docker', list)
      .split('\n')
      .filter((one) => isOurs.test(one));
  for (const container of ours('ps', '--all', '--format', '{{.Names}}')) {
    say(`removing ${container}`);
    run('docker', ['rm', '--force', container]);
  }
  for (const volume of ours('volume', 'ls', '--format', '{{.Name}}')) run('docker', ['volume', 'rm', volume]);
}

function nameFlag({ name }: KindPlan): string {
  return name === 'quorate' ? '' : ` --name ${name}`;
}

function parsePlan(args: string[]): Wanted {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const { values } = parseArgs({
    args: args.slice(0, end),
    allowNegative: true,
    options: {
      name: { type: 'string', default: 'quorate' },
      members: { type: 'string', default: '1' },
      tls: { type: 'boolean' },
      image: { type: 'string' },
      'node-image': { type: 'string' },
      config: { type: 'string' },
    },
  });
  if (!/^[a-z0-9][a-z0-9.-]*$/.test(values.name)) throw new TypeError(`--name ${values.name}: not a name for Kind`);
  if (!['1', '3', '5'].includes(values.members)) throw new TypeError(`--members ${values.members}: 1, 3 or 5`);
  const plan = {
    name: values.name,
    size: Number(values.members),
    tls: values.tls ?? existingUsesTls(values.name) ?? true,
    dir: join(repo, '.cache/kind', values.name),
    // The same variable that kind reads.
    network: process.env['KIND_EXPERIMENTAL_DOCKER_NETWORK'] ?? 'kind',
    image: values.image ?? BUILT_IMAGE,
    flags: args.slice(end + 1),
  };
  // run.mjs has changed to the repository's root; PWD is still the user's directory.
  const template = values.config === undefined ? undefined : resolve(process.env['PWD'] ?? '', values.config);
  return { plan, builds: values.image === undefined, nodeImage: values['node-image'], template };
}

const [verb, ...args] = process.argv.slice(2);
try {
  const wanted = parsePlan(args);
  if (verb === 'up') await up(wanted);
  else if (verb === 'down') down(wanted.plan);
  else throw new TypeError('up or down');
} catch (error) {
  if (!(error instanceof CommandFailed || error instanceof TypeError)) throw error;
  process.stderr.write(`${error.message}\n${error instanceof TypeError ? USAGE : ''}`);
  process.exitCode = error instanceof TypeError ? 2 : 1;
}
