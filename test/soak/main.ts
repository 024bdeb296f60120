// `main.ts postgres|cluster [MINUTES]`: runs the shop with worker crashes, deploys and a failover, prints its resource use as
// JSON Lines, and fails unless its books balance. docs/internals/proof.md describes the run.
import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { DureError } from '../../src/entries/index.ts'
import { countRows } from './count-rows.ts'
import { connect, type Order, PARCELS, shop } from './shop.ts'
import { MIB, stores } from './stores.ts'

const MINUTE_MS = 60_000
/** An order takes about 35 commits. */
const ORDER_INTERVAL_MS = 500
const CUSTOMERS = 47
const DEPLOY_MINUTES = 5

const [store = '', minutesText = '60'] = process.argv.slice(2)
const minutes = Number(minutesText)
assert(store in stores && minutes >= 2, 'usage: main.ts postgres|cluster [MINUTES, at least 2]')

await using servers = await stores[store]!()
await using dure = await connect(servers.addresses)
const { books, holds, orders, revenue } = shop(dure)
const expected: Record<string, number> = {}
const latenciesMs: number[] = []
let release = 0
// The first worker is never restarted, so that a leak shows in its heap.
const workers = [startWorker(), startWorker(), startWorker()]
const startMs = performance.now()
const until = (elapsedMs: number) => sleep(Math.max(0, startMs + elapsedMs - performance.now()))

try {
  const [count] = await Promise.all([placeOrders(), disturbAndMeasure()])
  await checkBooks()
  console.log(`The books balance after ${count} orders.`)
} finally {
  for (const worker of workers) worker.kill('SIGKILL')
}

function startWorker(): ChildProcess {
  const worker = fork(new URL('worker.ts', import.meta.url), [`${release}`, ...servers.addresses], {
    execArgv: [...process.execArgv, '--expose-gc'],
  })
  return worker.once('exit', (code) => assert(worker.killed && !code, `a worker exited with code ${code}`))
}

async function replaceWorker(index: number, signal: NodeJS.Signals): Promise<void> {
  workers[index]!.kill(signal)
  await once(workers[index]!, 'exit')
  workers[index] = startWorker()
}

async function placeOrders(): Promise<number> {
  const placed: Promise<void>[] = []
  for (let i = 0; i * ORDER_INTERVAL_MS < minutes * MINUTE_MS; i++) {
    await until(i * ORDER_INTERVAL_MS)
    placed.push(
      place({ id: `o-${i}`, customer: `c-${i % CUSTOMERS}`, amount: 1 + (i % 97), isDeclined: i % 20 === 0 }),
    )
  }
  return (await Promise.all(placed)).length
}

async function place(order: Order): Promise<void> {
  const placedMs = performance.now()
  const run = await throughOutage(() => orders.start(order, { id: order.id, key: order.customer }))
  const result = throughOutage(() => run.result({ waitMs: 5 * MINUTE_MS }))
  if (order.isDeclined) return assert.rejects(result, { code: 'undone' })
  await result
  latenciesMs.push(performance.now() - placedMs)
  const { amount, customer } = order
  for (const [account, added] of Object.entries({
    charged: amount,
    billed: amount,
    revenue: amount,
    packed: PARCELS,
  }))
    expected[`${account}/${customer}`] = (expected[`${account}/${customer}`] ?? 0) + added
}

async function throughOutage<Value>(call: () => Promise<Value>): Promise<Value> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      const isOutage = error instanceof DureError && ['unavailable', 'timeout'].includes(error.code)
      if (!isOutage || attempt === 30) throw error
      await sleep(1_000)
    }
  }
}

async function disturbAndMeasure(): Promise<void> {
  for (let minute = 1; minute <= minutes; minute++) {
    await until((minute - 0.8) * MINUTE_MS)
    if (minute % DEPLOY_MINUTES === 0) {
      release++
      for (const index of [1, 2]) await replaceWorker(index, 'SIGTERM')
    } else await replaceWorker(1 + (minute % 2), 'SIGKILL')
    if (minute === Math.ceil(minutes / 4) + 1) await servers.failOver()
    await until(minute * MINUTE_MS)
    const figures = Object.entries({ minute, ...(await measure()), ...(await servers.measure()) })
    console.log(JSON.stringify(Object.fromEntries(figures.map(([name, value]) => [name, +value.toFixed(1)]))))
  }
}

async function measure(): Promise<Record<string, number>> {
  const sorted = latenciesMs.splice(0).sort((a, b) => a - b)
  assert(sorted.length > 0, 'no order completed for a minute')
  workers[0]!.send('heap')
  const [heapBytes] = await once(workers[0]!, 'message')
  return {
    'p50 ms': sorted[sorted.length >> 1]!,
    'max ms': sorted.at(-1)!,
    'worker heap MiB': heapBytes / MIB,
    ...(await countRows(dure)),
  }
}

async function checkBooks(): Promise<void> {
  const found: Record<string, number> = {}
  // The consumer group and the projection may still be behind.
  for (let second = 0; second < 60 && !isDeepStrictEqual(found, expected); second++) {
    await sleep(1_000)
    for await (const { key, value } of books.list()) found[key] = value
    for await (const { key, value } of revenue.list()) found[`revenue/${key}`] = value
  }
  assert.deepEqual(found, expected)
  for await (const { key } of holds.list()) assert.fail(`the hold of order ${key} was never released`)
}
