import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { BreakerState } from './policy/breaker.ts'

export const BREAKERS = '+breaker\0'
/** Of an open one that nobody writes about any more: its caller has died. */
const KEPT_MS = 60 * 60_000

/** That a caller sends no requests of a route to an instance, or does again. */
export interface BreakerChange {
  /** The name of a service, or of a guard. */
  readonly service: string
  /** A guard has neither a URL nor a route. */
  readonly url?: string
  readonly route?: string
  readonly state: BreakerState
  /** It counts as closed because its instance has left the list. */
  readonly isGone?: boolean
  /** The process that calls. */
  readonly by: string
}

/** Returns a function that stores the state of a breaker, and never rejects. `id` is that of the instance or the guard. */
export function breakerReporter(
  context: BlockContext,
  where: string,
): (change: BreakerChange, id: string) => Promise<void> {
  const task = new BackgroundTask(context, { where, action: 'report the state of a circuit breaker' })
  return (change, id) =>
    storeBreaker(context, change, id).then(
      () => task.succeeded(),
      (error: unknown) => void task.failed(error),
    )
}

async function storeBreaker(context: BlockContext, change: BreakerChange, id: string): Promise<void> {
  const which = checksum(utf8(`${change.by}\0${change.route ?? ''}`)).toString(36)
  const key = utf8(`${BREAKERS}${change.service}\0${id}\0${which}`)
  const value = utf8(JSON.stringify(change))
  await context.store.put(key, value, { ttlMs: KEPT_MS })
}

/** Tells the states of a guard. They can be microseconds apart, so one write runs at a time, and only the latest state waits for it. */
export function guardReporter(context: BlockContext, name: string): (state: BreakerState) => void {
  const { random, name: by = '' } = context.runtime
  const id = random.id().toString(36)
  const report = breakerReporter(context, `guard ${name}`)
  let writing = Promise.resolve()
  let waiting: BreakerState | undefined
  const write = (): Promise<void> => {
    const state = waiting!
    waiting = undefined
    return report({ service: name, state, by }, id)
  }
  return (state) => {
    if (waiting === undefined) writing = writing.then(write)
    waiting = state
  }
}
