/** Every route of a node with certificates, without a token and with each role, on a store full of canaries. */
import { inflateSync } from 'node:zlib'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { roleDescriptions } from '../../src/cli/user/role-descriptions.ts'
import { text } from '../../src/foundation/bytes.ts'
import { tokenOf } from '../../src/foundation/caller.ts'
import { apiRoutes } from '../../src/server/api/blocks/routes.ts'
import { lists } from '../../src/server/api/console/lists.ts'
import { consoleRoutes } from '../../src/server/api/console/routes.ts'
import type { RouteDescription } from '../../src/server/api/definition.ts'
import type { RouteDependencies } from '../../src/server/api/dependencies.ts'
import { nodeRoutes } from '../../src/server/api/node/routes.ts'
import { createApplication } from '../../src/server/http/application.ts'
import { keptKinds, type TimelineJson } from '../../src/server/timeline/timeline-json.ts'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'
import { waitingWith } from '../support/waiting.ts'
import { CANARY, canarySpans, plantCanaries } from './canaries.ts'
import { type ExampleRequest, exampleRequest } from './example-requests.ts'

const { until } = waitingWith({ timeoutMs: 90_000, intervalMs: 200 })

const QUEUE_READERS = ['reader:+queue/demo', 'worker:demo']
const TOPIC_CONSUMERS = ['consumer:demo', 'writer:+topic/demo']
const TOPIC_READERS = [...TOPIC_CONSUMERS, 'reader:+topic/demo']
const SAGA_READERS = ['reader:+saga/demo', 'writer:+saga/demo', 'reader:+saga/*']
const BLOB_READERS = ['reader:+blob/demo', 'writer:+blob/demo']
const KEY_READERS = ['reader:demo/*', 'writer:demo/*']
const EVERY_USER = ['']
const viewerWith = (...roles: readonly string[]): string[] => roles.map((role) => `viewer ${role}`)

/**
 * The roles that are served a request, besides `administrator`. The first match applies. A caller needs all the roles
 * that one string names.
 */
const servedRoles: readonly (readonly [request: RegExp, roles: readonly string[]])[] = [
  [/^GET \/(status|healthz|readyz|v1\/openapi.json|v1\/members)$/, EVERY_USER],
  // Each user has its own leases.
  [/ \/v1\/leases/, EVERY_USER],
  [/ \/v1\/(members|maintenance)/, ['operator:members']],
  [/ \/v1\/backup/, ['operator:backup']],
  [/ \/v1\/faults/, ['operator:faults']],
  [/^POST \/v1\/traces/, ['tracer']],
  [/^GET \/v1\/(dashboard\/)?traces/, viewerWith('reader:+trace/*')],
  [/^GET \/v1\/watch/, [...KEY_READERS, 'watcher:demo/*']],
  [/^GET \/v1\/(keys|range)/, KEY_READERS],
  [/ \/v1\/keys/, ['writer:demo/*']],
  [/^GET \/v1\/dashboard\/copies|ask=where/, viewerWith(...KEY_READERS)],
  [/kind=(users|audit)/, []],
  [/kind=letters&name=demo/, viewerWith(...QUEUE_READERS)],
  [/kind=letters&name=billing/, viewerWith(...TOPIC_READERS)],
  [/kind=steps/, viewerWith(...SAGA_READERS)],
  [/kind=sagas/, viewerWith('reader:+saga/*')],
  [/kind=schedules/, viewerWith('reader:+schedule/*')],
  [/^GET \/(metrics|v1\/(cluster|timeline|service-graph|console|contents|dashboard).*)?$/, ['viewer']],
  [/^GET \/v1\/queues$/, ['viewer', 'reader:+queue/*']],
  [/^GET \/v1\/sagas$/, ['viewer', 'reader:+saga/*']],
  [/^GET \/v1\/topics$/, ['viewer']],
  [/^GET \/v1\/locks$/, ['viewer', 'locker:demo']],
  [/^GET \/v1\/queues\/demo(\/history)?$/, ['viewer', ...QUEUE_READERS]],
  [/^GET \/v1\/sagas\/demo$/, ['viewer', ...SAGA_READERS]],
  [/^GET \/v1\/topics\/demo$/, ['viewer', ...TOPIC_READERS]],
  [/^GET \/v1\/schedules$/, ['reader:+queue/*']],
  [/^GET \/v1\/declared-schedules$/, ['reader:+schedule/*']],
  [/^GET \/v1\/projections$/, ['reader:+projection/* reader:+topic/demo']],
  [/^GET \/v1\/queues\//, QUEUE_READERS],
  [/ \/v1\/(queues\/|commit$)/, ['worker:demo']],
  [/^GET \/v1\/topics\//, TOPIC_READERS],
  [/^POST \/v1\/topics\/demo\/events/, ['publisher:demo', 'writer:+topic/demo']],
  [/ \/v1\/topics\//, TOPIC_CONSUMERS],
  [/^GET \/v1\/sagas\//, SAGA_READERS],
  [/ \/v1\/sagas\//, ['writer:+saga/demo']],
  [/ \/v1\/erase$/, ['writer:+saga/* worker:*']],
  [/ \/v1\/locks\//, ['locker:demo']],
  [/ \/v1\/limiters\//, ['writer:+limiter/demo']],
  [/^GET \/v1\/blobs\//, BLOB_READERS],
  [/ \/v1\/blobs\//, ['writer:+blob/demo']],
]

/** The roles that may see each canary, besides `administrator` and `operator:backup`. No route shows the others. */
const canaryReaders: Readonly<Record<string, readonly string[]>> = {
  key: [...KEY_READERS, 'watcher:demo/*'],
  blob: BLOB_READERS,
  queue: QUEUE_READERS,
  topic: TOPIC_READERS,
  saga: SAGA_READERS,
  schedule: ['reader:+schedule/*'],
  projection: ['reader:+projection/*'],
  trace: ['reader:+trace/*'],
}

/** Every documented role, for the blocks called `demo`. */
const documentedRoles = new Set(
  Object.values(roleDescriptions)
    .flat()
    .flatMap(({ role, readOnly }) => [role, readOnly ?? role])
    .map((role) => role.replace(/(?<=[:/])(accounts|orders|mail|deploy|trip|api|models)\b/, 'demo'))
    .map((role) => role.replace('eu-*', '*')),
)
const rolesWithRoutes = new Set(['administrator', 'operator', ...servedRoles.flatMap(([, roles]) => roles)])

/** The roles of each user. Roles only add up, so one user can have all those that open no route. */
const callers: readonly string[] = [
  ...documentedRoles.intersection(rolesWithRoutes),
  [...documentedRoles.difference(rolesWithRoutes)].join(' '),
  ...viewerWith('reader:demo/* reader:+queue/demo reader:+saga/demo', 'consumer:demo reader:+trace/*'),
  ...viewerWith('reader:+saga/* reader:+schedule/* reader:+projection/* reader:+topic/demo'),
]

const OPERATOR = 'viewer tracer operator:members operator:keyspaces operator:faults operator:backup'

function hasAny(caller: string, alternatives: readonly string[]): boolean {
  const roles = ['', ...(caller === 'operator' ? OPERATOR : caller).split(' ')]
  return ['administrator', ...alternatives].some((all) =>
    all.split(' ').every((role) => roles.includes(role)),
  )
}

const nameOf = ({ method, path }: ExampleRequest): string => `${method} ${path}`

function isServed(caller: string, request: ExampleRequest): boolean {
  const roles = servedRoles.find(([pattern]) => pattern.test(nameOf(request)))?.[1]
  if (roles === undefined)
    throw new Error(`${nameOf(request)} needs a role here and in docs/reference/roles.md`)
  return hasAny(caller, roles)
}

const owners: Readonly<Record<string, readonly string[]>> = {
  letters: ['demo', 'billing'],
  steps: ['demo/1'],
}
const listQueries = (kinds: readonly string[]): Record<string, string>[] =>
  kinds.flatMap((kind) => owners[kind]?.map((name) => ({ kind, name })) ?? { kind })

/** The queries with which a route is requested, if it needs any. */
function queriesOf({ operationId, tag }: RouteDescription): readonly (Record<string, string> | undefined)[] {
  const key = { keyspace: 'demo', key: 'demo' }
  if (operationId === 'getContents') return listQueries(Object.keys(lists))
  if (operationId === 'getPastList') return listQueries(keptKinds)
  if (operationId === 'getCopies') return [key]
  if (operationId === 'getPlacement') return ['where', 'distribution'].map((ask) => ({ ...key, ask }))
  return [tag === 'keys' ? { keyspace: 'demo' } : undefined]
}

const routes: readonly RouteDescription[] = [...nodeRoutes, ...consoleRoutes, ...apiRoutes]
const requestsOf = (some: readonly RouteDescription[]): ExampleRequest[] =>
  some.flatMap((route) => queriesOf(route).map((query) => exampleRequest(route, 'demo', query)))
// The requests for an event name the one that `plantCanaries` has left failing or dead.
const requests = requestsOf(routes).map((request) => {
  const path = request.path.replace('demo/dead-letters', 'billing/dead-letters').replace('/0.1/', '/0.0/')
  return { ...request, path }
})

/** A reader of a block may get 200 for a change that finds nothing to do, because only a write is refused. */
function expectedStatuses(caller: string, request: ExampleRequest): readonly number[] {
  if (isServed(caller, request)) return [200, 404]
  const isOfBlock = /^\/v1\/(queues|sagas|topics)\//.test(request.path)
  return isOfBlock && isServed(caller, { ...request, method: 'GET' }) ? [200, 403] : [403]
}

let node: SecuredNode
const tokens = new Map<string, string>()
let stateBefore: unknown

async function send({ path, headers, ...init }: Partial<ExampleRequest>, token: string | undefined) {
  const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const response = await fetch(node.web + path, { ...init, headers: { ...headers, ...authorization } })
  const { status } = response
  // A watch has no end.
  if (response.headers.get('content-type')?.startsWith('text/event-stream')) {
    await response.body!.cancel()
    return { status, body: '' }
  }
  const body = await response.text()
  return { status, body: path === '/v1/timeline' && response.ok ? body + unpackedLists(body) : body }
}

const unpackedLists = (timeline: string): string =>
  (JSON.parse(timeline) as TimelineJson).lists
    .flatMap(({ changed }) => Object.values(changed))
    .map((packed) => (packed ? inflateSync(Buffer.from(packed, 'base64')).toString() : ''))
    .join()

const asAdministrator = (request: Partial<ExampleRequest>) => send(request, tokens.get('administrator'))
const canariesIn = (body: string): string[] => [
  ...new Set(body.matchAll(CANARY).map(([, source]) => source!)),
]

/** Everything that a request could change, except the audit log and the session that a worker opens for itself. */
async function readState(): Promise<unknown> {
  const rows: string[] = []
  for await (const { key, version } of node.admin.store.range({ from: Uint8Array.of(0) }))
    if (!/^\+(audit|session)\0/.test(text(key))) rows.push(`${text(key)} ${version}`)
  const read = async (path: string) => JSON.parse((await asAdministrator({ path })).body)
  const { maintenance, cluster_size } = await read('/status')
  return { rows, maintenance, cluster_size, faults: await read('/v1/faults') }
}

beforeAll(async () => {
  node = await startSecuredNode('--allow-faults')
  await Promise.all(
    callers.map(async (caller) => tokens.set(caller, (await node.addUser(caller.split(' '))).token)),
  )
  await plantCanaries(node.admin)
  const headers = { 'content-type': 'application/json' }
  await asAdministrator({
    method: 'POST',
    path: '/v1/traces',
    headers,
    body: JSON.stringify(canarySpans(Date.now())),
  })
  // The leader samples the lists every five seconds.
  const plantedAtMs = Date.now()
  const sampledAtMs = async () =>
    JSON.parse((await asAdministrator({ path: '/v1/dashboard/list?kind=letters&name=billing' })).body).list
      ?.at_ms ?? 0
  await until(async () => (await sampledAtMs()) > plantedAtMs)
  stateBefore = await readState()
}, 120_000)
afterAll(() => node.stop())

test('the router has no route that these tests leave out', () => {
  const served = createApplication({ log: { debug() {} } } as unknown as RouteDependencies).routes
  const found = served.filter(({ method }) => method !== 'ALL').map(({ method, path }) => `${method} ${path}`)
  const walked = routes.map(
    ({ method, path }) => `${method} ${path.replace('{key}', '*').replace(/\{(\w+)\}/g, ':$1')}`,
  )
  expect(new Set(found)).toEqual(new Set(walked))
})

test.for([
  ['no token', undefined, ['GET /healthz', 'GET /readyz', 'GET /metrics']],
  ['an unknown token', tokenOf('nobody', 'a'.repeat(43)), []],
] as const)('a caller with %s gets 401, except from the open routes', async ([, token, open]) => {
  const served: string[] = []
  for (const request of requests) {
    const { status, body } = await send(request, token)
    if (status !== 401) served.push(`${nameOf(request)} ${status}`)
    expect(canariesIn(body), nameOf(request)).toEqual([])
  }
  expect(served).toEqual(open.map((name) => `${name} 200`))
  expect(await readState()).toEqual(stateBefore)
})

test.for(callers)(
  '%s is refused other routes, sees only its own data, and changes nothing',
  async (caller) => {
    const mayRead = (source: string): boolean =>
      hasAny(caller, ['operator:backup', ...(canaryReaders[source] ?? [])])
    const problems: string[] = []
    for (const request of requests) {
      if (isServed(caller, request) && request.method !== 'GET') continue
      const { status, body } = await send(request, tokens.get(caller))
      if (!expectedStatuses(caller, request).includes(status))
        problems.push(`${nameOf(request)}: ${status} ${body.slice(0, 150)}`)
      for (const source of canariesIn(body))
        if (!mayRead(source)) problems.push(`${nameOf(request)} shows ${source}`)
    }
    expect(problems).toEqual([])
    expect(await readState()).toEqual(stateBefore)
  },
)

test.for([
  ['/v1/keys/demo?keyspace=demo', 'key'],
  ['/v1/blobs/demo/keys/demo', 'blob'],
  ['/v1/topics/demo/groups/demo/failing-events', 'topic'],
  ['/v1/projections', 'projection'],
  ['/v1/dashboard/traces/1', 'trace'],
  ...['/v1/contents', '/v1/dashboard/list'].flatMap((path) => [
    [`${path}?kind=letters&name=demo`, 'queue'],
    [`${path}?kind=letters&name=billing`, 'topic'],
    [`${path}?kind=steps&name=demo/1`, 'saga'],
    [`${path}?kind=sagas`, 'saga'],
    [`${path}?kind=schedules`, 'schedule'],
  ]),
])('%s has a canary to find', async ([path, source]) => {
  expect(canariesIn((await asAdministrator({ path: path! })).body)).toContain(source)
})

test.for([
  ['/v1/dashboard/list?kind=letters&name=demo', 'reader:+queue/demo'],
  ['/v1/contents?kind=letters&name=billing', 'consumer:demo'],
  ['/v1/dashboard/list?kind=steps&name=demo/1', 'reader:+saga/demo'],
  ['/v1/dashboard/traces', 'reader:+trace/*'],
])('%s tells a viewer that it needs %s', async ([path, role]) => {
  expect((await send({ path: path! }, tokens.get('viewer'))).body).toContain(role)
})

test.for(['demo/failing-events', 'billing/dead-letters'])(
  'the event in %s is the one that the requests name',
  async (path) => {
    expect((await asAdministrator({ path: `/v1/topics/demo/groups/${path}` })).body).toContain(
      '"position":"0.0"',
    )
  },
)

// This test makes changes, so it is the last one. `authorization.system.test.ts` makes those of the blocks.
test('each role is served the changes to keys and to the cluster that it allows', async () => {
  for (const request of requestsOf(nodeRoutes).filter(({ method }) => method !== 'GET')) {
    const caller = callers.find((each) => isServed(each, request))!
    const { status, body } = await send(request, tokens.get(caller))
    expect([401, 403], `${caller}: ${nameOf(request)}: ${body}`).not.toContain(status)
  }
})
