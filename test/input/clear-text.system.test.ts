import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { afterAll, beforeEach, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { openTransport } from '../../src/cluster/client/remote/connect-remote.ts'
import { cassandra } from '../../src/entries/cassandra.ts'
import { mysql } from '../../src/entries/databases.ts'
import { etcd } from '../../src/entries/etcd.ts'
import { open } from '../../src/entries/index.ts'
import { kafka } from '../../src/entries/kafka.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { tokenOf } from '../../src/foundation/caller.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/waiting.ts'

let received = ''
const record = (socket: Socket) =>
  socket.on('error', () => {}).on('data', (bytes) => (received += bytes.toString('latin1')))
const server = createServer(record).listen(0, '127.0.0.1').unref()
await once(server, 'listening')
const { port } = server.address() as AddressInfo
const local = `127.0.0.1:${port}`
/** Stands for another machine: it leads to the same server, but Dure does not know this short form of the address. */
const remote = `127.1:${port}`
const directory = temporaryDirectory('clear-text')
const dure = await open({ directory })
beforeEach(() => void (received = ''))
afterAll(async () => {
  await dure.close()
  server.close()
})

const token = tokenOf('app', 'x'.repeat(43))
const login = { username: 'app', password: 'secret' }
const url = `postgres://app@${local}/shop`
const refusal = (says: string) =>
  expect.objectContaining({ code: 'invalid', message: expect.stringContaining(says) })

const factories = {
  etcd: (address: string, more?: object) => etcd({ endpoints: [address], ...login, ...more }),
  cassandra: (address: string, more?: object) => cassandra({ endpoints: [address], ...login, ...more }),
  kafka: (address: string, more?: object) =>
    kafka({ brokers: [address], sasl: { mechanism: 'PLAIN', ...login }, ...more }),
}

test.for(Object.entries(factories))(
  '%s sends a password in clear text only on loopback, or if told to',
  ([, create]) => {
    expect(() => create(remote)).toThrow(refusal(`would be sent to ${remote} in clear text`))
    for (const address of [local, `localhost:${port}`, `[::1]:${port}`]) create(address)
    for (const tls of [false, {}]) create(remote, { tls })
  },
)

test('SCRAM needs no TLS, because it does not send the password', () => {
  expect(() => factories.kafka(remote, { sasl: { mechanism: 'SCRAM-SHA-512', ...login } })).not.toThrow()
})

test('the scheme of an endpoint of etcd decides about TLS, and must agree with the option', () => {
  for (const scheme of ['http', 'https']) factories.etcd(`${scheme}://${remote}`)
  expect(() => factories.etcd(`http://${local}`, { tls: { ca: 'ca' } })).toThrow('does not use TLS')
  expect(() => factories.etcd(`https://${local}`, { tls: false })).toThrow('tls is false')
  expect(() => factories.etcd(`app:secret@${local}`)).toThrow('contains credentials')
})

test('a token leaves the machine in clear text only with tls: false', async () => {
  await expect(open({ connect: [local, remote], token })).rejects.toEqual(refusal('pass tls: false'))
  const allowed = await open({ connect: [remote], token, tls: false })
  const reading = allowed.cursor().catch(() => {})
  await until(() => received.includes(token), 'the token arrives')
  await allowed.close({ timeoutMs: 0 })
  await reading
})

test('a token is not sent to a member elsewhere that a seed on loopback names', async () => {
  const { runtime, transport } = await openTransport({ addresses: [local], token })
  const { network } = runtime
  let isLost = false
  network.onDisconnect(() => (isLost = true))
  network.send(network.connect(remote), Uint8Array.of(1))
  await until(() => isLost, 'the link fails')
  expect(received).toBe('')
  transport.close()
  await runtime.close()
})

test.for([
  `member list --connect ${remote}`,
  `migrate --connect ${remote}`,
  `backup ${directory}/backup --http ${remote}`,
  `copy --from http://${remote} --to ${directory}/copy`,
  `list --etcd ${remote}`,
  `status --etcd ${remote}`,
  `list --cassandra cassandra://${remote}`,
  `topic list --kafka ${remote} --connect ${local}`,
])('dure %s refuses to send a secret in clear text', async (line) => {
  const env: NodeJS.ProcessEnv = { DURE_USER_TOKEN: token, DURE_KAFKA_MECHANISM: 'PLAIN' }
  for (const system of ['ETCD', 'CASSANDRA', 'KAFKA'])
    Object.assign(env, { [`DURE_${system}_USERNAME`]: 'app', [`DURE_${system}_PASSWORD`]: 'secret' })
  const args = [...line.split(' '), '--timeout-ms', '50']
  const refused = await runInProcess(args, { env, store: () => dure.store })
  expect(refused.stderr).toContain('DURE_ALLOW_CLEAR_TEXT=1')
  expect(received).toBe('')
})

test('DURE_ALLOW_CLEAR_TEXT lets a command send its token', async () => {
  const env = { DURE_USER_TOKEN: token, DURE_ALLOW_CLEAR_TEXT: '1' }
  await runInProcess(['member', 'list', '--connect', remote, '--timeout-ms', '1000'], { env })
  await until(() => received.includes(token), 'the token arrives')
})

test.for<[string, () => unknown, string]>([
  ['postgres', () => postgres({ url, ssl: { rejectUnauthorized: true } } as never), 'sslmode=verify-full'],
  ['postgres, with another option', () => postgres({ url, password: 'secret' } as never), 'remove it'],
  ['a replica', () => postgres({ url, replicas: [`${url}?sslMode=require`] }), 'write sslmode'],
  ['etcd', () => factories.etcd(local, { ssl: true }), 'use "tls"'],
  ['cassandra', () => factories.cassandra(local, { sslOptions: {} }), 'use "tls"'],
  ['kafka', () => factories.kafka(local, { ssl: true }), 'use "tls"'],
  ['open', () => open({ connect: [local], ssl: true } as never), 'pass tls'],
  ['databases', () => dure.databases({ primary: url, ssl: true } as never), 'move it into pool'],
  ['a pool', () => dure.databases({ primary: url, pool: { sslmode: 'require' } as never }), 'use pool.ssl'],
  ['MySQL', () => mysql(`mysql://app@${local}/shop?ssl-mode=REQUIRED`), 'write ssl={'],
])('%s refuses the TLS settings of other clients', async ([, call, says]) => {
  await expect(Promise.try(call)).rejects.toEqual(refusal(says))
})
