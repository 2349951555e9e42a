/** For each check, a server with one defect that the check must detect. */
import { at, type WatchEvent } from '../kube-object.ts';
import { type FakeRequest, type FakeResponse, parsePath } from './behaviour.ts';
import type { Break } from './server.ts';

type Is = (request: FakeRequest) => boolean;
type Body = Record<string, unknown>;

const is =
  (method: string, resource: string, sub?: string): Is =>
  (request) => {
    const place = parsePath(request.path);
    return request.method === method && place.resource === resource && (sub === undefined || place.sub === sub);
  };

const isList =
  (resource: string): Is =>
  (request) =>
    is('GET', resource)(request) && parsePath(request.path).name === undefined;

const isRead =
  (resource: string): Is =>
  (request) =>
    is('GET', resource)(request) && parsePath(request.path).name !== undefined;

/** Modifies the matching responses. */
const responses =
  (which: Is, change: (response: FakeResponse, request: FakeRequest) => FakeResponse): Break =>
  (sound) => ({
    respond: (request) => {
      const response = sound.respond(request);
      return which(request) ? change(response, request) : response;
    },
    watchEvents: (event) => sound.watchEvents(event),
    output: (pod, command) => sound.output(pod, command),
  });

/** A copy of the body with the field at `path` set or removed. */
function withField(body: unknown, path: string, value: unknown): Body {
  const out = structuredClone(body) as Body;
  const names = path.split('.');
  const last = names.pop() ?? '';
  let parent = out;
  for (const name of names) parent = (parent[name] ??= {}) as Body;
  if (value === undefined) delete parent[last];
  else parent[last] = value;
  return out;
}

const bodies = (which: Is, path: string, value: unknown): Break =>
  responses(which, ({ status, body }) => ({ status, body: status < 300 ? withField(body, path, value) : body }));

const items = (which: Is, change: (items: unknown[]) => unknown[]): Break =>
  responses(which, ({ status, body }) => ({
    status,
    body: status < 300 ? { ...(body as object), items: change(at(body, 'items') as unknown[]) } : body,
  }));

const refuses = (which: Is): Break =>
  responses(which, () => ({
    status: 500,
    body: { reason: 'InternalError', message: 'etcdserver: request timed out' },
  }));

/** Acknowledges the matching requests without applying them. */
const ignores =
  (which: Is): Break =>
  (sound) => ({
    respond: (request) => {
      if (!which(request)) return sound.respond(request);
      const present = sound.respond({ ...request, method: 'GET', query: new URLSearchParams() });
      return present.status === 200 && request.method !== 'POST' ? present : { status: 201, body: request.body };
    },
    watchEvents: (event) => sound.watchEvents(event),
    output: (pod, command) => sound.output(pod, command),
  });

/** Modifies the matching requests. */
const requests =
  (which: Is, change: (request: FakeRequest, sound: Parameters<Break>[0]) => FakeRequest): Break =>
  (sound) => ({
    respond: (request) => sound.respond(which(request) ? change(request, sound) : request),
    watchEvents: (event) => sound.watchEvents(event),
    output: (pod, command) => sound.output(pod, command),
  });

const watchEventsWith =
  (change: (event: WatchEvent) => WatchEvent[]): Break =>
  (sound) => ({ ...bound(sound), watchEvents: change });

const writes =
  (change: (output: string, command: readonly string[] | undefined) => string): Break =>
  (sound) => ({ ...bound(sound), output: (pod, command) => change(sound.output(pod, command), command) });

const bound: (sound: Parameters<Break>[0]) => Parameters<Break>[0] = (sound) => ({
  respond: (request) => sound.respond(request),
  watchEvents: (event) => sound.watchEvents(event),
  output: (pod, command) => sound.output(pod, command),
});

/** Disables optimistic locking, so that the last write wins. */
const lockless = (resource: string): Break =>
  requests(is('PUT', resource), (request, sound) => {
    const present = sound.respond({ ...request, method: 'GET' }).body;
    const version = at(present, 'metadata.resourceVersion');
    return { ...request, body: withField(request.body, 'metadata.resourceVersion', version) };
  });

const withoutQuery = (which: Is, ...names: string[]): Break =>
  requests(which, (request) => {
    const query = new URLSearchParams(request.query);
    for (const name of names) query.delete(name);
    return { ...request, query };
  });

const isRelease: Is = (request) =>
  is('PATCH', 'configmaps')(request) && JSON.stringify(request.body).includes('"finalizers":null');

const podsWith = (path: string, value: unknown): Break =>
  items(isList('pods'), (pods) => pods.map((pod) => withField(pod, path, value)));

export const BREAKAGES: readonly (readonly [check: string, what: string, breakIt: Break])[] = [
  [
    'API server: is ready and reports etcd as healthy',
    '/readyz reports etcd as failed',
    responses(
      ({ path }) => path === '/readyz',
      () => ({ status: 200, body: '[-]etcd failed' }),
    ),
  ],
  ['namespace: create', 'creations return an error', refuses(is('POST', 'namespaces'))],
  ['namespace: active', 'the namespace never becomes Active', bodies(isRead('namespaces'), 'status', {})],
  ['ConfigMap: create', 'the response lacks the data', bodies(is('POST', 'configmaps'), 'data', undefined)],
  ['ConfigMap: read', 'a read returns different data', bodies(isRead('configmaps'), 'data.colour', 'green')],
  ['ConfigMap: patch', 'the patch is acknowledged but not applied', ignores(is('PATCH', 'configmaps'))],
  [
    'ConfigMap: resourceVersion changes with each update',
    'resourceVersion never changes',
    bodies(is('PATCH', 'configmaps'), 'metadata.resourceVersion', '7'),
  ],
  ['ConfigMap: delete', 'the delete is acknowledged but not applied', ignores(is('DELETE', 'configmaps'))],
  ['Secret: create', 'the response lacks the type', bodies(is('POST', 'secrets'), 'type', undefined)],
  [
    'Secret: read, in base64',
    'the data is returned as plain text',
    bodies(isRead('secrets'), 'data', { password: 'opensesame' }),
  ],
  ['Secret: delete', 'the delete is acknowledged but not applied', ignores(is('DELETE', 'secrets'))],
  ['ServiceAccount: create', 'the create is acknowledged but not applied', ignores(is('POST', 'serviceaccounts'))],
  ['Role: create', 'a read returns different rules', bodies(isRead('roles'), 'rules', [])],
  ['RoleBinding: create', 'a read returns a different role', bodies(isRead('rolebindings'), 'roleRef.name', 'other')],
  ['ClusterRole: create', 'the create is acknowledged but not applied', ignores(is('POST', 'clusterroles'))],
  [
    'ClusterRoleBinding: create',
    'a read returns a different object',
    bodies(isRead('clusterrolebindings'), 'metadata.uid', 'other'),
  ],
  [
    'create: a duplicate name is refused',
    'the duplicate is accepted',
    responses(is('POST', 'configmaps'), ({ body }, request) => ({
      status: 201,
      body: at(body, 'reason') === 'AlreadyExists' ? request.body : body,
    })),
  ],
  [
    'optimistic lock: the second of two updates is refused',
    'the conflicting update is accepted',
    lockless('configmaps'),
  ],
  [
    'optimistic lock: no update is lost among contenders',
    'concurrent updates overwrite each other',
    lockless('configmaps'),
  ],
  ['finalizers: delay a deletion until they are removed', 'the object is never deleted', ignores(isRelease)],
  [
    'list: paginated and unpaginated results are equal',
    'a page lacks one item',
    items(
      (request) => isList('configmaps')(request) && request.query.has('continue'),
      (page) => page.slice(1),
    ),
  ],
  [
    'list: all pages show one revision despite concurrent writes',
    'later pages show the latest state',
    requests((request) => isList('configmaps')(request) && request.query.has('continue'), newestPage),
  ],
  ['list: label selectors', 'the selector is ignored', withoutQuery(isList('configmaps'), 'labelSelector')],
  ['list: field selectors', 'the selector is ignored', withoutQuery(isList('configmaps'), 'fieldSelector')],
  [
    'list: includes a preceding write (consistent read)',
    'lists lag by one write',
    items(
      (request) => isList('configmaps')(request) && !request.query.has('limit'),
      (all) => all.filter((item) => at(item, 'metadata.name') !== 'fresh-7'),
    ),
  ],
  [
    'watch: every change once, in order',
    'events are delivered twice',
    watchEventsWith((event) => (event.type === 'MODIFIED' ? [event, event] : [event])),
  ],
  [
    'watch: replays all changes since a past version',
    'deletions are not delivered',
    watchEventsWith((event) => (event.type === 'DELETED' ? [] : [event])),
  ],
  [
    'watch: a streaming list ends with a bookmark',
    'the bookmark is missing',
    watchEventsWith((event) => (event.type === 'BOOKMARK' ? [] : [event])),
  ],
  ['patch: JSON', 'the patch is acknowledged but not applied', ignores(is('PATCH', 'configmaps'))],
  [
    'patch: merge',
    'null does not remove a field',
    bodies((request) => request.contentType.includes('merge') && is('PATCH', 'configmaps')(request), 'data.a', '3'),
  ],
  [
    'patch: strategic merge combines lists by key',
    'lists are replaced instead of merged',
    requests(is('PATCH', 'services'), (request) => ({ ...request, contentType: 'application/merge-patch+json' })),
  ],
  [
    'patch: server-side apply tracks field owners and conflicts',
    'conflicts are not reported',
    requests(is('PATCH', 'configmaps'), (request) => ({
      ...request,
      query: new URLSearchParams([...request.query, ['force', 'true']]),
    })),
  ],
  ['CRD: established', 'the CRD never becomes Established', bodies(isRead('customresourcedefinitions'), 'status', {})],
  [
    'custom resource: create, read, update, delete and watch',
    'the schema is ignored',
    responses(
      (request) => request.path.includes('/gadgets') && request.method === 'PATCH',
      () => ({ status: 200, body: {} }),
    ),
  ],
  [
    'Service: create, ClusterIP',
    'the Service has a different type',
    bodies(is('POST', 'services'), 'spec.type', 'ExternalName'),
  ],
  [
    'Service: has a unique cluster IP',
    'all Services have the same IP',
    bodies(isRead('services'), 'spec.clusterIP', '10.96.0.1'),
  ],
  ['Service: NodePort', 'no node port is assigned', bodies(is('POST', 'services'), 'spec.ports', [{ port: 80 }])],
  [
    'PersistentVolumeClaim: create',
    'a read returns a different size',
    bodies(isRead('persistentvolumeclaims'), 'spec.resources.requests.storage', '2Gi'),
  ],
  ['Deployment: create', 'fails', refuses(is('POST', 'deployments'))],
  ['Deployment: its pod is ready', 'the pod stays Pending', podsWith('status', { phase: 'Pending' })],
  [
    'Deployment: scale to 2',
    'the scaling is acknowledged but not applied',
    ignores(is('PATCH', 'deployments', 'scale')),
  ],
  ['Deployment: both pods are ready', 'one pod is missing', items(isList('pods'), (pods) => pods.slice(0, 1))],
  ['Deployment: set image', 'the patch is acknowledged but not applied', ignores(is('PATCH', 'deployments'))],
  [
    'Deployment: the rolling update completes',
    'pods keep the old image',
    podsWith('spec.containers', [{ image: 'old' }]),
  ],
  [
    'owner references: deleting a Deployment deletes its pods',
    'the Deployment is not deleted',
    ignores(is('DELETE', 'deployments')),
  ],
  ['DaemonSet: create', 'fails', refuses(is('POST', 'daemonsets'))],
  [
    'DaemonSet: a pod is ready on each schedulable node',
    'one pod is missing',
    items(isList('pods'), (pods) => pods.slice(1)),
  ],
  ['Job: create', 'fails', refuses(is('POST', 'jobs'))],
  ['Job: completes', 'the Job never completes', bodies(isRead('jobs'), 'status', {})],
  ['pod with env: runs', 'the pod stays Pending', bodies(isRead('pods'), 'status', { phase: 'Pending' })],
  [
    'pod: exec',
    'exec returns the wrong output',
    writes((output, command) => (command?.[0] === 'echo' ? 'goodbye\n' : output)),
  ],
  [
    'pod: its env var is seen by exec',
    'the variable is missing',
    writes((output, command) => (command?.[0] === 'printenv' ? '\n' : output)),
  ],
  ['pod: logs', 'the log is empty', writes((output, command) => (command === undefined ? '' : output))],
  ['event: create', 'fails', refuses(is('POST', 'events'))],
  [
    'event: expires with its lease, and a watch reports it',
    'the expiry is not delivered to watches',
    watchEventsWith((event) => (event.type === 'DELETED' ? [] : [event])),
  ],
  [
    'leader election: fails over after a stop and a crash, and never has two leaders',
    'Leases are always returned as free',
    bodies(isRead('leases'), 'spec.holderIdentity', ''),
  ],
  [
    'list: returns a continue token',
    'the token is missing',
    bodies(isList('configmaps'), 'metadata.continue', undefined),
  ],
  [
    'list: a compacted continue token returns 410 with a new token',
    'the error has a different reason',
    responses(isList('configmaps'), ({ status, body }) => ({
      status,
      body: status === 410 ? { ...(body as object), reason: 'Gone' } : body,
    })),
  ],
  ['namespace: delete also removes its contents', 'the namespace is not deleted', ignores(is('DELETE', 'namespaces'))],
];

/** Simulates a server that paginates without a fixed revision. */
function newestPage(request: FakeRequest): FakeRequest {
  const token = JSON.parse(Buffer.from(request.query.get('continue') ?? '', 'base64url').toString()) as object;
  const query = new URLSearchParams(request.query);
  query.set('continue', Buffer.from(JSON.stringify({ ...token, revision: 0 })).toString('base64url'));
  return { ...request, query };
}
