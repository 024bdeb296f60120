/** A client process of the `overload` benchmark. Its argument is an `OverloadTask` in JSON, and it sends an `OverloadResult`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Dure, DureError, open } from '../../src/entries/index.ts'
import { openAt } from '../contenders/dure/open-at.ts'
import { peakResidentBytes } from '../measurement/memory.ts'

export interface OverloadTask {
  /** A directory, or an address for `openAt`. */
  readonly store: { readonly directory: string } | { readonly address: string }
  readonly call: 'add' | 'transact'
  /** Calls a second. Without it, a fixed number of callers measure the capacity. */
  readonly rate?: number | undefined
  readonly warmUpMs: number
  readonly durationMs: number
}

/** Calls a second after the warm-up, by their outcome. */
export interface OverloadResult {
  readonly made: number
  readonly succeeded: number
  readonly failed: number
  readonly unknown: number
  readonly peakBytes: number | undefined
}

const CALLERS = 1_000
const KEYS = 1_000_000
/**
 * One iteration of the event loop makes at most this many calls, as a server reads only so much from its sockets.
 * The calls that a saturated process cannot make are missing from `made`.
 */
const ITERATION_CALLS_MAX = 2_000

const task: OverloadTask = JSON.parse(process.argv[2]!)
process.on('disconnect', () => process.exit())
const dure = await ('address' in task.store ? openAt(task.store.address) : open(task.store))
await dure.keyspace('counts').put('first', 0, { timeoutMs: 60_000 })

const send = callOf(dure)
const counts = { made: 0, succeeded: 0, failed: 0, unknown: 0 }
let number = 0

function callOf(client: Dure): (at: number) => Promise<unknown> {
  const mails = client.queue('mails')
  const rows = client.keyspace<number>('counts')
  if (task.call === 'add') return (user) => mails.add({ user })
  return (at) => {
    const key = String(at % KEYS)
    return client.transact(async (tx) => tx.put(rows, key, ((await tx.get(rows, key)).value ?? 0) + 1))
  }
}

const onSuccess = (): void => void counts.succeeded++

function onError(error: unknown): void {
  if (!(error instanceof DureError) || !error.retryable) throw error
  counts[error.outcome]++
}

function call(): Promise<void> {
  counts.made++
  return send(number++).then(onSuccess, onError)
}

async function callInLoop(): Promise<never> {
  for (;;) await call()
}

/** Does not wait for earlier calls, so that a slow store does not lower the load. */
async function callAtRate(rate: number): Promise<never> {
  for (const firstMs = performance.now(); ; await sleep(1)) {
    const dueCount = (rate * (performance.now() - firstMs)) / 1_000 - counts.made
    for (let left = Math.min(dueCount, ITERATION_CALLS_MAX); left >= 1; left--) void call()
  }
}

if (task.rate === undefined) for (let caller = 0; caller < CALLERS; caller++) void callInLoop()
else void callAtRate(task.rate)
await sleep(task.warmUpMs)
const before = { ...counts }
const startMs = performance.now()
await sleep(task.durationMs)
const rateOf = (name: keyof typeof counts): number =>
  (1_000 * (counts[name] - before[name])) / (performance.now() - startMs)
const result: OverloadResult = {
  made: rateOf('made'),
  succeeded: rateOf('succeeded'),
  failed: rateOf('failed'),
  unknown: rateOf('unknown'),
  peakBytes: peakResidentBytes(process.pid),
}
process.send!(result, () => process.exit())
