import { awaitIdle } from '../../blocks/core/await-idle.ts'
import { monitorOf } from '../../blocks/core/monitor.ts'
import { Call } from '../../engines/core/call.ts'
import type { StoreDirectory } from '../../engines/postgres/stores/store-directory.ts'
import type { StoreAccess } from '../../engines/postgres/stores/store-transaction.ts'
import { internal } from '../../foundation/internal.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { CLOSE_STEP_MS, CLOSE_TIMEOUT_MS, type DureCloseOptions } from '../close-options.ts'
import type { Store } from './store.ts'

/** A store needs this time to release its lease, even if the workers have used up the timeout. */
const RELEASE_MS = 1_000

export interface Member {
  readonly store: Store
  readonly access: StoreAccess
}

/** Takes each step in all stores before the next, because a handler of one store may still use another. */
export async function closeStores(
  members: readonly Member[],
  directory: StoreDirectory,
  { timeoutMs, whenIdle }: DureCloseOptions = {},
): Promise<void> {
  // No worker may still wait for its turn when its store has closed.
  for (const { store, access } of members) access.home.last?.starts.start(store.number)
  const { clock } = nodeTime
  const startMs = clock.monotonicMs()
  const contexts = members.map(({ store }) => store.dure[internal].context)
  const idleMs =
    timeoutMs === undefined ? Number.POSITIVE_INFINITY : timeoutMs - Math.min(CLOSE_STEP_MS, timeoutMs / 2)
  const areIdle = whenIdle ? await Promise.all(contexts.map((context) => awaitIdle(context, idleMs))) : []

  const endMs = timeoutMs === undefined ? clock.monotonicMs() + CLOSE_TIMEOUT_MS : startMs + timeoutMs
  const leftMs = (): number => Math.max(0, Math.ceil(endMs - clock.monotonicMs()))
  const workers = timeoutMs === 0 ? [] : contexts.flatMap((context) => [...monitorOf(context).closables])
  const idleTimeoutMs = timeoutMs === undefined ? CLOSE_STEP_MS : undefined
  await within(
    leftMs(),
    Promise.all(workers.map((worker) => worker.close({ timeoutMs: leftMs() }, idleTimeoutMs))),
  )
  await Promise.all(
    members.map(({ store }) => store.dure[internal].awaitCalls(leftMs(), timeoutMs ?? CLOSE_TIMEOUT_MS)),
  )
  await Promise.all(members.map(({ access }) => access.calls.close(leftMs())))

  const lastMs = timeoutMs === undefined ? CLOSE_STEP_MS : Math.max(leftMs(), Math.min(timeoutMs, RELEASE_MS))
  const closed = await Promise.allSettled(
    members.map(async ({ store: { dure } }, number) => {
      // Work that is left over is normal, but a call that could not reach a store must not look successful.
      const check = areIdle[number] === false ? dure.cursor({ timeoutMs: CLOSE_STEP_MS }) : Promise.resolve()
      await check.finally(() => within(lastMs, dure.close({ timeoutMs: lastMs })))
    }),
  )
  await directory.close()
  for (const result of closed) if (result.status === 'rejected') throw result.reason
}

/** Stops waiting for a store whose server hangs, which would otherwise hold up all others. Its lease then expires. */
async function within(limitMs: number, closing: Promise<unknown>): Promise<void> {
  const ended = await new Call(limitMs + RELEASE_MS).waitForShared(closing)
  if (ended !== undefined && 'error' in ended) throw ended.error
}
