import * as fc from 'fast-check'
import { type Drawn, record, reference, sometimes } from '../harness/draw.ts'

export const KINDS = ['job', 'batch', 'step', 'compensation', 'event', 'schedule'] as const
export type Kind = (typeof KINDS)[number]

/** An outage begins this long after the work was added. Leases end up to 10 seconds later. */
export const OUTAGE_AFTER_MS = 5_000

const plan = record({
  onAbort: fc.constantFrom('returns', 'returns later', 'reads its signal late', 'throws', 'ignores it'),
  /** The handler ends before its lease, between that and the end of a short outage, just after it, or much later. */
  durationMs: fc.constantFrom(8_000, 15_500, 17_100, 28_000),
  /** It first pauses its process for longer than a lease. */
  blocksMs: sometimes(fc.constant(12_000), 10),
  confirms: sometimes(fc.constant(true), 5),
})

export const setup = record({
  ifDisconnected: fc.constantFrom('abort', 'continue'),
  concurrency: fc.constantFrom(1, 4),
})

/** Three workers at the start, and one that joins. */
const WORKERS_MAX = 4

const forEachWorker = <Value>(arbitrary: fc.Arbitrary<Value>): fc.Arbitrary<Value[]> =>
  fc.array(arbitrary, { minLength: WORKERS_MAX, maxLength: WORKERS_MAX })

const outage = record({
  /** Any length, but mostly near the end of a lease, where only some leases end. */
  durationMs: fc.oneof(
    { weight: 3, arbitrary: fc.integer({ min: 5_000, max: 11_000 }) },
    { weight: 2, arbitrary: fc.integer({ min: 10_000, max: 13_000 }) },
    { weight: 1, arbitrary: fc.integer({ min: 1, max: 30_000 }) },
  ),
  /** By default, it affects all workers. */
  worker: sometimes(reference, 4),
  keepAliveAgesMs: forEachWorker(fc.nat(3_333)),
  /** How much later than the store each worker is back. */
  reconnectDelaysMs: forEachWorker(fc.oneof(fc.constant(0), fc.nat(3_000))),
  /** A further worker starts this long after the store is back. If it is negative, the worker starts during the outage. */
  newWorkerAfterMs: sometimes(fc.integer({ min: -2_000, max: 2_000 }), 3),
})

/** Adds work, which an outage for one worker or for all then meets. */
export const operation = record({
  work: fc.array(record({ kind: fc.constantFrom(...KINDS), plan }), { minLength: 1, maxLength: 6 }),
  outage: fc.option(outage, { nil: undefined, freq: 6 }),
  /** The time until the next operation. */
  calmMs: fc.constantFrom(0, 20_000, 20_000),
})

export type Plan = Drawn<typeof plan>
export type Outage = Drawn<typeof outage>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
