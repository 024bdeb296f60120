/** Every route in `apiRoutes` against every guard, so that a new route cannot be added without them. */
import { join } from 'node:path'
import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { type AdminOptions, adminApp } from '../../src/entries/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import type { Route } from '../../src/server/api/blocks/route.ts'
import { apiRoutes } from '../../src/server/api/blocks/routes.ts'
import { isChange } from '../../src/server/api/operation.ts'
import { createLog } from '../../src/server/log/log.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { type RunningNode, runNode } from '../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { type ExampleRequest, exampleRequest } from './example-requests.ts'

const routes = apiRoutes.map((route, index) => [route.operationId, route, `demo-${index}`] as const)

/** The table in docs/reference/roles.md. The first match applies. */
const documentedRoles: readonly (readonly [RegExp, string])[] = [
  [/^view /, 'viewer'],
  [/^read GET \/v1\/projections$/, 'reader:+projection/*'],
  [/^read GET \/v1\/schedules$/, 'reader:+queue/*'],
  [/^read GET \/v1\/declared-schedules$/, 'reader:+schedule/*'],
  [/^read \w+ \/v1\/queues\//, 'reader:+queue/demo-*'],
  [/ \/v1\/(queues\/|commit$)/, 'worker:demo-*'],
  [/^write POST \/v1\/topics\/\{topic\}\/events/, 'publisher:demo-*'],
  [/ \/v1\/topics\//, 'consumer:demo-*'],
  [/^read \w+ \/v1\/sagas\//, 'reader:+saga/demo-*'],
  [/ \/v1\/sagas\//, 'writer:+saga/demo-*'],
  [/ \/v1\/erase$/, 'writer:+saga/* worker:*'],
  [/ \/v1\/locks\//, 'locker:demo-*'],
  [/ \/v1\/limiters\//, 'writer:+limiter/demo-*'],
  [/^read \w+ \/v1\/blobs\//, 'reader:+blob/demo-*'],
  [/ \/v1\/blobs\//, 'writer:+blob/demo-*'],
]

function roleFor({ access, method, path, operationId }: Route): string {
  const role = documentedRoles.find(([pattern]) => pattern.test(`${access} ${method} ${path}`))?.[1]
  if (role === undefined) throw new Error(`${operationId} needs a role here and in docs/reference/roles.md`)
  return role
}

/** The roles of all blocks, granted for other names than the tested one. */
const OTHER_NAMES = ['worker:', 'writer:+topic/', 'writer:+saga/', 'writer:+limiter/', 'writer:+blob/'].map(
  (kind) => `${kind}other`,
)
const WRONG_ROLES = [...OTHER_NAMES, 'writer:*']
/** A blob store is a keyspace, so `writer:*` includes it. A role for a keyspace with the store's name does not. */
const WRONG_BLOB_ROLES = OTHER_NAMES.concat(
  routes.flatMap(([, { tag }, name]) => (tag === 'blobs' ? `writer:${name}/*` : [])),
)

describe('on a node', () => {
  const directory = temporaryDirectory('authorization')
  const log = createLog({ level: 'error' })
  const tokens = new Map<string, string>()
  let node: RunningNode
  let ports: readonly number[]
  let stopped: Promise<void> | undefined
  const stopNode = () => (stopped ??= node?.stop())

  const run = (...line: readonly string[]) =>
    runInProcess(['--connect', `127.0.0.1:${ports[1]}`, ...line], { connect: connectRemote })

  async function addUser(roles: readonly string[], ...flags: readonly string[]): Promise<string> {
    const name = `user-${tokens.size}`
    const { stdout } = await run('user', 'add', name, ...roles.flatMap((role) => ['--role', role]), ...flags)
    // Without a token, the test would have full access.
    expect(stdout).toMatch(/^dure_/)
    tokens.set([...roles, ...flags].join(), stdout.trim())
    return stdout.trim()
  }

  async function send({ path, headers, ...request }: Partial<ExampleRequest>, token?: string) {
    const authorization: Record<string, string> =
      token === undefined ? {} : { authorization: `Bearer ${token}` }
    const response = await fetch(`http://127.0.0.1:${ports[0]}${path}`, {
      ...request,
      headers: { ...headers, ...authorization },
    })
    return { status: response.status, text: await response.text() }
  }

  beforeAll(async () => {
    ports = await freePorts(2)
    const line = `--node-id 1 --cluster-id shop --members 1=127.0.0.1:${ports[1]} --http 127.0.0.1:${ports[0]} --initialize --found`
    const given = parseNodeArguments([...line.split(' '), '--directory', join(directory, 'node')])
    node = await runNode(given, log, (reason) => {
      throw reason
    })
    for (const [, role] of documentedRoles) await addUser(role.split(' '))
    await addUser(WRONG_ROLES)
    await addUser(WRONG_BLOB_ROLES)
  })
  afterAll(stopNode)

  test.for(routes)('%s refuses other roles, and serves its own', async ([, route, name]) => {
    // With something to act on, a route needs every permission that it can need.
    for (const [id, seed] of routes) {
      const isSeed = ['addJob', 'startSaga', 'publishEvent', 'putSchedule', 'putBlob'].includes(id)
      if (!isSeed || seed.path.split('/')[2] !== route.path.split('/')[2]) continue
      const seeding = exampleRequest(seed, name)
      const headers = { ...seeding.headers, ...(id === 'addJob' && { 'idempotency-key': '1' }) }
      expect(await send({ ...seeding, headers })).toMatchObject({ status: 200 })
    }
    const request = exampleRequest(route, name)
    expect(await send(request, 'dure_nobody_00')).toMatchObject({ status: 401 })
    const wrongRoles = route.tag === 'blobs' ? WRONG_BLOB_ROLES : WRONG_ROLES
    expect(await send(request, tokens.get(wrongRoles.join())!)).toMatchObject({ status: 403 })
    if (route.tag === 'blobs' && isChange(route.access))
      expect(await send(request, tokens.get('reader:+blob/demo-*')!)).toMatchObject({ status: 403 })
    if (route.access !== 'view')
      expect(await send(request, tokens.get('viewer')!)).toMatchObject({ status: 403 })
    const { status, text } = await send(request, tokens.get(roleFor(route).replace(' ', ','))!)
    expect([200, 404, 409], text).toContain(status)
  })

  test("an operator's change is audited with its user, and counted under its route's pattern", async () => {
    const token = await addUser(['worker:audited'])
    const headers = { 'content-type': 'application/json' }
    await send(
      { method: 'POST', path: '/v1/queues/audited/bulk', headers, body: '{"action":"retry","state":"dead"}' },
      token,
    )
    const records = async () =>
      (await run('audit', '--json')).stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line))
    await expect.poll(records).toContainEqual(
      expect.objectContaining({
        who: token.split('_')[1],
        what: 'changeJobs action="retry" state="dead" queue="audited"',
        served: true,
      }),
    )
    expect((await send({ path: '/metrics' })).text).toContain('route="/v1/queues/{queue}/bulk"')
  })

  test('a publisher causes no refusals in the audit log, and cannot reuse an idempotency key', async () => {
    const token = await addUser(['publisher:quiet'])
    const publish = (topic: string, key: string, data: number) => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': key }
      return send(
        { method: 'POST', path: `/v1/topics/${topic}/events`, headers, body: `{"data":${data}}` },
        token,
      )
    }
    const first = await publish('quiet', 'a', 1)
    expect((await publish('quiet', 'b', 2)).status).toBe(200)
    expect(await publish('quiet', 'a', 1)).toEqual(first)
    expect((await publish('quiet', 'a', 2)).status).toBe(400)
    expect((await publish('loud', 'a', 1)).status).toBe(403)
    const audit = async () => (await run('audit', '--json')).stdout
    await expect.poll(audit, { timeout: 20_000 }).toContain('loud')
    expect(await audit()).not.toMatch(/\+(group|outbox)\/quiet/)
  })

  test('a question needs the role that sends signals, and users do not share its idempotency key', async () => {
    const headers = { 'content-type': 'application/json' }
    const path = '/v1/sagas/asked/runs'
    await send({ method: 'POST', path, headers, body: '{"id":"a"}' })
    const ask = (data: number, token: string) => {
      const body = JSON.stringify({ name: 'add', data, wait_ms: 50 })
      return send(
        { method: 'POST', path: `${path}/a/ask`, headers: { ...headers, 'idempotency-key': 'k' }, body },
        token,
      )
    }
    const pending = { status: 200, text: expect.stringContaining('pending') }
    const writer = await addUser(['writer:+saga/asked'])
    expect(await ask(1, writer)).toEqual(pending)
    expect(await ask(2, writer)).toMatchObject({ status: 400 })
    expect(await ask(2, await addUser(['writer:+saga/ask*']))).toEqual(pending)
    expect(await ask(3, await addUser(['reader:+saga/asked']))).toMatchObject({ status: 403 })
  })

  test('a refused read recommends a role that cannot write', async () => {
    const { text } = await send({ path: '/v1/queues/mails/jobs' }, tokens.get('viewer')!)
    expect(text).toContain('--role reader:+queue/mails')
  })

  test.for(['viewer', 'worker:limited'])('the rate limit of a user applies to the role %s', async (role) => {
    const token = await addUser([role], '--per-second', '1')
    const request = { path: '/v1/queues/limited?timeout_ms=100' }
    const responses = await Promise.all(Array.from({ length: 10 }, () => send(request, token)))
    expect(responses.map(({ status }) => status)).toContain(503)
  })

  // This test stops the node, so it is the last one.
  test('stopping the node ends a long poll', async () => {
    const request = { method: 'POST', path: '/v1/queues/demo-idle/claim', body: '{"wait_ms":30000}' }
    const waiting = send(
      { ...request, headers: { 'content-type': 'application/json' } },
      tokens.get('worker:demo-*')!,
    )
    // The request for the metrics is in flight too.
    await expect
      .poll(async () => (await send({ path: '/metrics' })).text)
      .toMatch(/^dure_http_open_requests 2$/m)
    await stopNode()
    expect(await waiting).toMatchObject({ status: 503 })
  })
})

describe('in adminApp', () => {
  test.for(routes)(
    '%s is refused by authorize, across sites and, if it changes data, in read-only mode',
    async ([id, route, name]) => {
      await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
      const { path, ...request } = exampleRequest(route, name)
      const statusWith = async (
        options: Partial<AdminOptions<unknown>>,
        extra: Record<string, string> = {},
      ) => {
        const app = new Hono().use('/admin/*', adminApp(dure, { authorize: () => true, ...options }))
        return (await app.request(`/admin${path}`, { ...request, headers: { ...request.headers, ...extra } }))
          .status
      }
      const before = await dure.cursor()
      expect(await statusWith({ authorize: (_, operation) => operation.id !== id })).toBe(403)
      expect(await statusWith({}, { origin: 'http://other.example' })).toBe(403)
      for (const site of ['cross-site', 'same-site'])
        expect(await statusWith({}, { 'sec-fetch-site': site })).toBe(403)
      expect(isChange(route.access)).toBe(route.method !== 'GET')
      expect(isChange(route.access) ? [403] : [200, 404]).toContain(await statusWith({ readOnly: true }))
      expect(await dure.cursor()).toEqual(before)
    },
  )
})
