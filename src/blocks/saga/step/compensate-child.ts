import { type BlockContext, pause } from '../../core/block-context.ts'
import type { SagaRun } from '../saga-run.ts'
import { readRun, rowKey } from '../storage/saga-rows.ts'

/** The parent holds a concurrency slot while it waits. After this it is suspended, and checks again with backoff. */
const WAIT_MS = 500
const POLL_MS = 50

/** Thrown by the compensation of `steps.call`. It is not logged: the child reports its own failures. */
export class ChildNotCompensated extends Error {
  readonly #brand = true

  /** Unlike `instanceof`, this does not throw for a revoked proxy. */
  static is(thrown: unknown): boolean {
    return typeof thrown === 'object' && thrown !== null && #brand in thrown
  }
}

/** Cancels a child saga, and throws until it has been compensated. */
export async function compensateChild(
  { store, runtime }: BlockContext,
  saga: string,
  child: SagaRun,
): Promise<void> {
  const isNew = await child.cancel('its parent saga is being compensated')
  const name = `the saga ${saga}/${child.id}`
  const untilMs = runtime.clock.monotonicMs() + (isNew ? WAIT_MS : 0)
  for (;;) {
    const stored = await store.get(rowKey(saga, 'run', child.id))
    if (!stored.exists) return
    const { phase, dueAt, stuck } = readRun(stored, name)
    if (phase === 'undone') return
    const isSuspended = dueAt > runtime.clock.wallMs() + WAIT_MS
    if (isSuspended || runtime.clock.monotonicMs() >= untilMs) {
      throw new ChildNotCompensated(
        `${name} is not compensated yet: it is ${phase}${stuck ? ` (${stuck.reason})` : ''}`,
      )
    }
    await pause(runtime, POLL_MS)
  }
}
