/**
 * Kills, pauses and partitions a bank's nodes and processes during transfers, and then checks the balances: `node
 * scripts/run.js examples/bank/prove.ts --way transact --seconds 30`. `--postgres` uses PostgreSQL instead of the nodes.
 */

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { type ClusterUnderTest, childProcesses, mix, repeat, testCluster, testService } from 'dure/testing'
import { checkBank } from 'dure/verify'
import type { Account, Receipt, Transfer } from './bank.ts'
import { onPostgres } from './on-postgres.ts'

const { values } = parseArgs({
  options: {
    way: { type: 'string', default: 'transact' },
    seconds: { type: 'string', default: '30' },
    seed: { type: 'string' },
    postgres: { type: 'boolean' },
  },
})
const names = ['alice', 'bob', 'carol', 'dave', 'erin']
const OPENING_BALANCE = 100

await using cluster = await (values.postgres ? onPostgres() : testCluster({ nodes: 5 }))
const ports = await freePorts(3)
await using services = await childProcesses(
  ports.map((port, i) => ({
    name: `bank-${i + 1}`,
    command: [
      process.execPath,
      join(import.meta.dirname, 'main.ts'),
      '--port',
      String(port),
      '--way',
      values.way,
      ...cluster.addresses.flatMap((address) => ['--connect', address]),
    ],
    ready: () => fetch(`http://127.0.0.1:${port}/`),
  })),
)

/** Tries the services in turn until one gives a definite response. Repeating an id is safe. */
async function ask(method: string, path: string, body: unknown, timeoutMs: number): Promise<unknown> {
  const over = AbortSignal.timeout(timeoutMs)
  for (let at = Math.floor(Math.random() * ports.length); ; at++) {
    try {
      const response = await fetch(`http://127.0.0.1:${ports[at % ports.length]}${path}`, {
        method,
        signal: AbortSignal.any([over, AbortSignal.timeout(2_000)]),
        ...(body !== undefined && { body: JSON.stringify(body) }),
      })
      const answer: unknown = await response.json()
      if (response.status < 500) return answer
    } catch (error) {
      if (over.aborted) throw error
    }
    await sleep(50, undefined, { signal: over })
  }
}

/** Every transfer that was sent, regardless of the response. */
const sent: Transfer[] = []

const run = await testService({
  name: `bank-${values.way}`,
  async prepare() {
    for (const name of names) await ask('PUT', `/accounts/${name}`, { balance: OPENING_BALANCE }, 5_000)
  },
  load: mix([
    repeat(() => ({ f: 'read', value: null })),
    repeat(({ random }) => {
      const from = random.integer(0, names.length - 1)
      const to = (from + random.integer(1, names.length - 1)) % names.length
      const id = `transfer-${random.id()}`
      const transfer = { id, from: names[from]!, to: names[to]!, amount: random.integer(1, 50) }
      return { f: 'transfer', value: new Map(Object.entries(transfer)) }
    }),
  ]),
  open: () => ({
    async invoke({ f, value }, { timeoutMs }) {
      if (f === 'read') {
        const { balances } = (await ask('GET', '/accounts', undefined, timeoutMs)) as { balances: object }
        return { type: 'ok', value: new Map(Object.entries(balances)) }
      }
      const transfer: Transfer = Object.fromEntries(value as ReadonlyMap<string, never>) as never
      sent.push(transfer)
      const { refused } = (await ask('POST', '/transfers', transfer, timeoutMs)) as Receipt
      return refused === undefined ? { type: 'ok', value } : { type: 'fail', error: refused }
    },
  }),
  check: (history) => checkBank(history, { total: names.length * OPENING_BALANCE, accounts: names }),
  atLeast: { read: 10, transfer: 10 },
  timeLimitMs: Number(values.seconds) * 1_000,
  faults: {
    cluster: together(cluster.underTest, services),
    kinds: values.postgres ? ['kill', 'pause'] : ['kill', 'pause', 'partition'],
  },
  ...(values.seed !== undefined && { seed: Number(values.seed) }),
})
console.log(run.text)

// Resends every transfer. Those already applied are deduplicated. Each then has a receipt, so the expected balances
// can be computed from the receipts alone.
const expected = new Map(names.map((name) => [name, OPENING_BALANCE]))
let moved = 0
await Promise.all(
  Array.from({ length: 10 }, async (_, worker) => {
    for (let i = worker; i < sent.length; i += 10) {
      const { refused, from, to, amount } = (await ask('POST', '/transfers', sent[i], 60_000)) as Receipt
      if (refused !== undefined) continue
      moved++
      expected.set(from, expected.get(from)! - amount)
      expected.set(to, expected.get(to)! + amount)
    }
  }),
)
const told = (balances: ReadonlyMap<string, number>) =>
  [...balances].map(([name, balance]) => `${name} ${balance}`).join(', ')
console.log(`\n${moved} of ${sent.length} transfers moved money. By their receipts: ${told(expected)}`)

let isRight = run.verdict === 'valid'
for (const node of cluster.nodes) {
  // Reads this node's local replica, without contacting the others.
  const accounts = (await cluster.open({ node })).keyspace<Account>('accounts', { consistency: 'eventual' })
  let found = ''
  for (
    const deadline = Date.now() + 10_000;
    found !== told(expected) && Date.now() < deadline;
    await sleep(50)
  ) {
    const balances = new Map<string, number>()
    for await (const { key, value } of accounts.list()) balances.set(key, value.balance)
    found = told(balances)
  }
  isRight &&= found === told(expected)
  console.log(
    `node ${node} ${found === told(expected) ? 'holds the same' : `holds something else: ${found}`}`,
  )
}
process.exitCode = isRight ? 0 : 1

/** Faults affect both nodes and services. Network partitions separate only the nodes. */
function together(nodes: ClusterUnderTest, services: ClusterUnderTest): ClusterUnderTest {
  const homeOf = (name: string) => (services.nodes.includes(name) ? services : nodes)
  return {
    nodes: [...nodes.nodes, ...services.nodes],
    abilities: nodes.abilities,
    leader: () => nodes.leader(),
    kill: (name) => homeOf(name).kill(name),
    start: (name) => homeOf(name).start(name),
    pause: (name) => homeOf(name).pause(name),
    resume: (name) => homeOf(name).resume(name),
    cut: (cuts) => nodes.cut(cuts.filter(({ from, to }) => homeOf(from) === nodes && homeOf(to) === nodes)),
  }
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const found = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return found
}
