/**
 * Reproduces the stale linearizable read of etcd-io/etcd#20418: `node scripts/run.js
 * examples/famous-failures/etcd-stale-read.ts`.
 *
 * A member that gets no response to its ReadIndex request retries after 500 ms with the same request id (before
 * 3.4.42, 3.5.28 and 3.6.9). If the leader has already answered the first request, it queues the retry as a new one.
 * An acknowledgement of the first request, sent while the leader was still the leader, then counts for the retry. It
 * also releases all requests queued before the retry.
 *
 * The schedule combines a slow link, a one-way partition, and a leader that is paused until a new leader has accepted
 * a write. `--control` omits the slow link, so no member retries. `--gateway` reads through etcd's JSON gateway
 * instead of Dure's client.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { etcd } from 'dure/engines/etcd'
import { testEtcd } from 'dure/testing'
import { checkLinearizable, models } from 'dure/verify'
import { askEtcd } from './gateway.ts'
import { RecordedRun } from './recorded-run.ts'
import { until } from './until.ts'

/** Longer than the 500 ms after which a member retries. */
const SLOW_LINK_MS = 700
/** By then the first request has arrived, and the retry has not been sent. */
const FIRST_QUESTION_MS = 200
/** By then the old leader has queued the read. */
const READ_BEGINS_MS = 150
const ELECTION_TIMEOUT_MS = 10_000
const READ_TIMEOUT_MS = 4_000
/** Long enough for all members to follow the new leader, and for the round's messages to drain. */
const CALM_MS = 2_500

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '10' },
    control: { type: 'boolean', default: false },
    gateway: { type: 'boolean', default: false },
  },
})
const rounds = Number(options.rounds)

using run = new RecordedRun(options.control ? 'etcd-stale-read-control' : 'etcd-stale-read')
await using cluster = await testEtcd({ nodes: 3, logDirectory: run.directory })
const { version } = await askEtcd<{ version: string }>(cluster.endpoints[0]!, '/v3/maintenance/status')
console.log(`etcd ${version}, ${rounds} rounds${options.control ? ', nobody asks twice' : ''}`)

const clients = await Promise.all(cluster.endpoints.map((endpoint) => etcd({ endpoints: [endpoint] }).open()))
const stores = new Map(cluster.nodes.map((node, i) => [node, clients[i]!]))
const tally = { old: 0, new: 0, 'no answer': 0 }
for (let round = 0; round < rounds; round++) {
  const answer = await oneRound(round)
  tally[answer]++
  console.log(`round ${round}: after "new" was written a linearizable read answers: ${answer}`)
}
await Promise.all(clients.map((store) => store.close({ timeoutMs: 0 })))
console.log(
  `stale in ${tally.old} of ${rounds} rounds, right in ${tally.new}, no answer in ${tally['no answer']}`,
)
run.report('register', (history) => checkLinearizable(history, models.register({ initial: null })))

async function oneRound(round: number): Promise<keyof typeof tally> {
  const leader = await until('a leader', () => cluster.leader())
  const [asking, other] = cluster.nodes.filter((node) => node !== leader) as [string, string]
  await write(2, round, other, 'old')

  const slow = options.control ? 0 : SLOW_LINK_MS
  run.fault('begin', 'packet', `${leader} → ${asking} takes ${slow} ms more`)
  cluster.delay({ from: leader, to: asking }, slow)
  // Lets the messages in flight arrive first.
  await sleep(slow)
  const first = read(0, round, asking)
  await sleep(FIRST_QUESTION_MS)
  run.fault('begin', 'partition', `${asking} → ${leader}`)
  await cluster.cut([{ from: asking, to: leader }])
  // The retry is now held on its way to the leader, followed by the acknowledgement of the first request.
  await first
  run.fault('begin', 'pause', leader)
  await cluster.pause(leader)
  cluster.delay({ from: leader, to: asking }, 0)
  run.fault('end', 'packet', `${leader} → ${asking} takes ${slow} ms more`)
  // The old leader is not notified.
  await cluster.cut([
    { from: asking, to: leader },
    { from: other, to: leader },
  ])
  await write(1, round, asking, 'new')
  await cluster.resume(leader)
  run.fault('end', 'pause', leader)
  const second = read(3, round, leader)
  await sleep(READ_BEGINS_MS)
  // The held messages arrive, followed by those that announce the new leader.
  await cluster.cut([{ from: other, to: leader }])
  const found = await second
  await cluster.cut([])
  run.fault('end', 'partition', `${asking} → ${leader}`)
  await sleep(CALM_MS)
  return found === 'old' || found === 'new' ? found : 'no answer'
}

function read(process: number, key: number, node: string): Promise<string | undefined> {
  return run.call({ process, f: 'read', key, value: null }, async () => {
    if (options.gateway) return readByGateway(key, node)
    const { value } = await stores.get(node)!.get(rowOf(key), { timeoutMs: READ_TIMEOUT_MS })
    return value === undefined ? '' : Buffer.from(value).toString()
  })
}

/** A linearizable read, which is etcd's default. */
async function readByGateway(key: number, node: string): Promise<string> {
  const endpoint = cluster.endpoints[cluster.nodes.indexOf(node)]
  const response = await fetch(`http://${endpoint}/v3/kv/range`, {
    method: 'POST',
    body: JSON.stringify({ key: Buffer.from(rowOf(key)).toString('base64') }),
    signal: AbortSignal.timeout(READ_TIMEOUT_MS),
  })
  const { kvs } = (await response.json()) as { kvs?: readonly { value: string }[] }
  if (!response.ok) throw new Error(`status ${response.status}`)
  return kvs?.[0] === undefined ? '' : Buffer.from(kvs[0].value, 'base64').toString()
}

async function write(process: number, key: number, node: string, value: string): Promise<void> {
  const written = await run.call({ process, f: 'write', key, value }, async () => {
    await stores.get(node)!.put(rowOf(key), Buffer.from(value), { timeoutMs: ELECTION_TIMEOUT_MS })
    return value
  })
  if (written === undefined) throw new Error(`round ${key}: ${JSON.stringify(value)} was not written`)
}

function rowOf(key: number): Uint8Array {
  return Buffer.from(`register/${key}`)
}
