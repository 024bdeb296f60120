import { afterChange } from '../../foundation/after-change.ts'
import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import type { Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { isInternalSaga } from '../../foundation/internal-sagas.ts'
import { awaitedTimers, type BlockContext, backoffTimers, sleep } from '../core/block-context.ts'
import { checkWriteAccess } from '../core/check-write-access.ts'
import { checkWaitMs } from '../core/rows/await-row.ts'
import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { changeKey } from '../queue/handle/change-key.ts'
import { purgeKey } from '../queue/handle/purge-key.ts'
import { queueNames } from '../queue/inspect.ts'
import { rowKey as queueRowKey } from '../queue/job-rows.ts'
import { checkPurge, type PurgeOptions, purgeNames } from '../queue/purge-jobs.ts'
import { sagaNames } from '../saga/inspect.ts'
import { rowKey as sagaRowKey } from '../saga/storage/saga-rows.ts'
import type { Erasure, Found, Target } from './erasure.ts'
import { queueTarget } from './queue-target.ts'
import { sagaTarget } from './saga-target.ts'

/** Longer than the default liveness timeout, for which the handlers of a dead worker count as running. */
const DEFAULT_WAIT_MS = 90_000
const POLLS: Backoff = { firstMs: 10, maxMs: 1_000 }

export interface EraseOptions extends PurgeOptions {
  /** How long to wait for the key's aborted handlers to return (default 90,000). */
  readonly waitMs?: number | undefined
}

/** What one call of `dure.erase` has deleted. */
export interface Erased {
  /** The number of saga runs, including children. */
  readonly runs: number
  /** The number of jobs, including dead letters and the jobs of `steps.jobs`. */
  readonly jobs: number
  /** The number of stored schedules. */
  readonly schedules: number
}

const names: Names<EraseOptions> = { ...purgeNames, waitMs: true }

/** Implements `dure.erase`. See `DESIGN.md` for why the rounds end, and miss nothing. */
export async function erase(context: BlockContext, options: EraseOptions): Promise<Erased> {
  const call = checkPurge('dure.erase', options, names)
  const { key, waitMs = DEFAULT_WAIT_MS } = options
  checkWaitMs(waitMs)
  const erasure: Erasure = { context, key, call, counts: { runs: 0, jobs: 0, schedules: 0 } }
  const targets = new Map<string, Target>()
  // Only the roles for all sagas and queues cover this name. A missing one is refused before anything has changed.
  await checkWriteAccess(context, [sagaRowKey('~', 'run'), queueRowKey('~', 'dead')])
  const first = await listTargets(erasure)
  try {
    await eraseAll(erasure, targets, { first, waitMs })
    await forEach(targets.values(), ({ scope }) => purgeKey(scope, key, call))
  } catch (error) {
    throw afterChange(error, (reason) => `${reason}. The key may stay paused until you repeat the erasure`)
  }
  return erasure.counts
}

async function eraseAll(
  erasure: Erasure,
  targets: Map<string, Target>,
  { first, waitMs }: { readonly first: readonly Target[]; readonly waitMs: number },
): Promise<void> {
  const { context, key, call } = erasure
  const { clock } = context.runtime
  let untilMs: number | undefined
  for (let [round, listed, wasSettled] = [0, first, false]; ; round++) {
    const added = listed.filter(({ scope }) => !targets.has(scope.where))
    for (const target of added) targets.set(target.scope.where, target)
    await forEach(added, ({ scope }) => changeKey(scope, key, { isPaused: true }, call))
    const found: Found[] = []
    // Runs come first. One that has not been stopped would take the cancellation of its jobs for a failure.
    for (const kind of ['saga', 'queue']) {
      const some = targets.values().filter((target) => target.kind === kind)
      found.push(...(await forEach(some, (target) => target.stop())))
    }
    if (wasSettled && added.length === 0 && found.every((each) => !each.hasFound)) return
    let waitsFor = found.find((each) => each.waitsFor !== undefined)?.waitsFor
    waitsFor ??= (await forEach(targets.values(), (target) => target.finish())).find(Boolean)
    // Work that appears after a settled round comes from a producer that is still running.
    const obstacle = waitsFor ?? (wasSettled ? 'new work keeps arriving' : undefined)
    wasSettled = waitsFor === undefined
    untilMs ??= clock.monotonicMs() + waitMs
    if (obstacle !== undefined) {
      if (clock.monotonicMs() >= untilMs) throw notErased(obstacle, waitMs)
      await pauseAfter(erasure, round)
    }
    listed = await listTargets(erasure)
  }
}

async function listTargets(erasure: Erasure): Promise<Target[]> {
  const { context, call } = erasure
  const sagas = await Array.fromAsync(sagaNames(context.store, call))
  const queues = await Array.fromAsync(queueNames(context.store, call))
  return [
    ...sagas.filter((name) => !isInternalSaga(name)).map((name) => sagaTarget(erasure, name)),
    ...queues.map((name) => queueTarget(erasure, name)),
  ]
}

const forEach = <Item, Result>(
  items: Iterable<Item>,
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> => Array.fromAsync(readConcurrently(items, run))

/** The first pauses do not wait for a virtual clock, so a test advances it only for a handler that is running. */
function pauseAfter({ context: { runtime }, call }: Erasure, round: number): Promise<void> {
  const delayMs = backoffMs(POLLS, round)
  return sleep(delayMs < POLLS.maxMs ? backoffTimers(runtime) : awaitedTimers(runtime), delayMs, call.signal)
}

function notErased(obstacle: string, waitMs: number): DureError {
  const advice = 'make its handlers stop when their signal aborts, and stop adding work for the key'
  const message = `the key was not erased completely within ${waitMs} ms, because ${obstacle}: ${advice}`
  return new DureError('not-acquired', message, { retryable: true })
}
