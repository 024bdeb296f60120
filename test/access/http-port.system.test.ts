/** How callers sign in on the loopback HTTP port of a node with certificates. */
import { once } from 'node:events'
import { copyFileSync, mkdirSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { writeClusterFile } from '../../src/cluster/local/cluster-file.ts'
import { layoutOf } from '../../src/cluster/local/layout.ts'
import { userKey } from '../../src/ports/access/user.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { createNodeFetch, type NodeFetch } from '../../src/runtime/node/network/fetch-from-node.ts'
import { certificatesIn, clientCertificatesIn } from '../../src/runtime/node/network/tls.ts'
import { requestNode, requestTo } from '../../src/server/transport/node-request.ts'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const KEY = '/v1/keys/ada?keyspace=cards'
const directory = temporaryDirectory('http-port')
/** A directory with the authority's certificate only. */
const authority = join(directory, 'authority')
let node: SecuredNode
let web: URL
let otlpPort: number
beforeAll(async () => {
  otlpPort = (await freePorts(1))[0]!
  node = await startSecuredNode('--allow-faults', '--otlp-port', String(otlpPort))
  web = new URL(node.web)
  mkdirSync(authority)
  copyFileSync(join(node.certificates, 'authority.crt'), join(authority, 'authority.crt'))
  await node.admin.keyspace('cards').put('ada', 'card-4111')
})
afterAll(() => node.stop())

async function statusOf(fetch: NodeFetch, path: string, host = web.host): Promise<number> {
  const response = await fetch(host, path, { signal: AbortSignal.timeout(30_000) })
  await response.text()
  return response.status
}

test.for(['HTTP', 'HTTPS'])(
  'over %s, a removed user does not get in by leaving the token out',
  async (scheme) => {
    const tls = scheme === 'HTTPS' ? clientCertificatesIn(authority) : undefined
    const { name, token } = await node.addUser(['reader:cards/*'])
    expect(await statusOf(createNodeFetch(tls, token), KEY)).toBe(200)
    await node.admin.store.delete(userKey(name))
    expect(await statusOf(createNodeFetch(tls, token), KEY)).toBe(401)
    const statuses = [KEY, '/v1/backup', '/healthz', '/readyz', '/metrics'].map((path) =>
      statusOf(createNodeFetch(tls), path),
    )
    expect(await Promise.all(statuses)).toEqual([401, 401, 200, 200, 200])
  },
)

test('a client certificate needs no token', async () => {
  expect(await statusOf(createNodeFetch(clientCertificatesIn(node.certificates)), KEY)).toBe(200)
})

test.for([
  '/metrics/../v1/backup',
  '/v1/keys/../../metrics',
  '/v1/keys/%2e%2e/%2e%2e/metrics',
  '/metrics/',
  '//metrics',
])('the path %s gets the metrics or is refused', async (path) => {
  const socket = connect(Number(web.port), web.hostname)
  socket.write(`GET ${path} HTTP/1.0\r\n\r\n`)
  expect(await text(socket)).toMatch(/^HTTP\/1.1 40[01]|dure_node_info/)
})

test('a node reuses its connection to a member, but not for another member with the same address', async () => {
  const asked = {
    http: web.host,
    path: KEY,
    timeoutMs: 30_000,
    tls: certificatesIn(node.certificates, 'node-1'),
  }
  expect(await requestNode({ ...asked, node: 1 })).toMatchObject({ status: 200 })
  const second = requestTo({ ...asked, node: 1 }).end()
  const [response] = await once(second, 'response')
  await text(response)
  expect(second.reusedSocket).toBe(true)
  await expect(requestNode({ ...asked, node: 2 })).rejects.toThrow('this is not node 2')
})

test('the OTLP port serves nothing to read', async () => {
  for (const path of [KEY, '/v1/traces', '/v1/service-graph', '/status'])
    expect(await statusOf(createNodeFetch(), path, `127.0.0.1:${otlpPort}`)).toBe(404)
})

test('a browser is asked again for a token that is missing, cut short, or lacks the role', async () => {
  async function signIn(credentials: string): Promise<string> {
    const headers = {
      authorization: `Basic ${btoa(credentials)}`,
      accept: 'text/html',
      'sec-fetch-dest': 'document',
    }
    const response = await fetch(web, { headers })
    await response.text()
    return response.headers.get('www-authenticate') ?? String(response.status)
  }
  const [{ token: viewer }, { token: other }] = [await node.addUser(['viewer']), await node.addUser([])]
  for (const good of [`night:${viewer}`, `${viewer}:`, `:${viewer} `]) expect(await signIn(good)).toBe('200')
  for (const bad of ['proxy:secret', `night:${viewer.slice(0, -1)}`, `day:${other}`])
    expect(await signIn(bad)).toBe('Basic realm="dure"')
})

test.for(['backup', 'trace list', 'heal'])(
  'dure %s signs in with a certificate or a token',
  async (command) => {
    const where =
      command === 'backup'
        ? [join(directory, 'snapshot.dure'), '--force', '--http', web.host]
        : ['--directory', localCluster()]
    const run = (flags: readonly string[], env = {}) =>
      runInProcess([...command.split(' '), ...where, ...flags], { env })
    const { token } = await node.addUser(['operator', 'reader:+trace/*'])
    expect((await run([])).stderr).toContain('give a dure command --certificates')
    expect(await run(['--certificates', node.certificates])).toMatchObject({ code: 0 })
    expect(await run(['--certificates', authority], { DURE_USER_TOKEN: token })).toMatchObject({ code: 0 })
  },
)

test('dure status does not report a node that refuses it as down', async () => {
  const { stderr } = await runInProcess(['status', '--directory', localCluster()])
  expect(stderr).toContain('the nodes have certificates: name their peer addresses with --connect')
})

/** Describes the node as a local cluster of one, so that a command asks no other port. */
function localCluster(): string {
  const layout = layoutOf(1, Number(web.port))
  writeClusterFile(directory, { format: 1, clusterId: 'shop', initialized: [1], ...layout })
  return directory
}

test('a connection that sends nothing is closed when the node stops', async () => {
  const socket = connect(Number(web.port), web.hostname).resume()
  await once(socket, 'connect')
  // The node has accepted the silent connection once it has served a later one.
  await statusOf(createNodeFetch(clientCertificatesIn(authority)), '/healthz')
  await node.restart(once(socket, 'close'))
})
