import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { BreakerState } from './policy/breaker.ts'

export const BREAKERS = '+breaker\0'
/**
 * How long the stored state of a circuit breaker is kept. It expires so that a breaker does not stay listed as open
 * after its process has died.
 */
const TTL_MS = 60 * 60_000

/** The stored state of one circuit breaker in one calling process. */
export interface BreakerChange {
  /** The name of the called service, or of the function that is wrapped with `guard`. */
  readonly service: string
  /** The URL of the service instance. The breaker of a `guard` function has neither a URL nor a route. */
  readonly url?: string
  readonly route?: string
  readonly state: BreakerState
  /**
   * Set if the service instance was deregistered. Its breaker is then reported as closed, although it has not
   * recovered.
   */
  readonly isGone?: boolean
  /** The name of the calling process. */
  readonly by: string
}

/** Returns a function that stores the state of a breaker and never rejects. `id` identifies the instance or guard. */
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
  const suffix = checksum(utf8(`${change.by}\0${change.route ?? ''}`)).toString(36)
  const key = utf8(`${BREAKERS}${change.service}\0${id}\0${suffix}`)
  const value = utf8(JSON.stringify(change))
  await context.store.put(key, value, { ttlMs: TTL_MS })
}

/**
 * Returns a function that stores the circuit breaker state of a function wrapped with `guard`. State changes can be
 * microseconds apart, so only one write is in flight at a time. Of the changes that arrive during a write, only the
 * latest is stored.
 */
export function guardReporter(context: BlockContext, name: string): (state: BreakerState) => void {
  const { random, name: by = '' } = context.runtime
  const id = random.id().toString(36)
  const report = breakerReporter(context, `guard ${name}`)
  let writing = Promise.resolve()
  let latest: BreakerState | undefined
  const write = (): Promise<void> => {
    const state = latest!
    latest = undefined
    return report({ service: name, state, by }, id)
  }
  return (state) => {
    if (latest === undefined) writing = writing.then(write)
    latest = state
  }
}
