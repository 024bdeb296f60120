import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { detached } from '../../foundation/detached.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import type { BreakerState } from './policy/breaker.ts'

export const BREAKERS = '+breaker\0'
/** How long the state of a circuit breaker is listed after its last change. */
const TTL_MS = 60 * 60_000
/**
 * A breaker that is not closed is listed only while its process renews the row. A lease would do the same, but would keep
 * a program with a `guard` from exiting.
 */
const RENEWED_TTL_MS = 20_000
const RENEWAL_MS = 6_000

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
  const { clock, statisticsTimer } = context.runtime
  /** The latest state of each row that is being renewed. */
  const renewed = new Map<string, BreakerChange>()

  async function store(key: string, change: BreakerChange, ttlMs: number): Promise<void> {
    try {
      await context.store.put(utf8(key), utf8(JSON.stringify(change)), { ttlMs })
      task.succeeded()
    } catch (error) {
      // The renewals of a closed store end without a warning.
      if (hasCode(error, 'closed') && renewed.delete(key)) return
      task.failed(error)
    }
  }

  function renew(key: string, change: BreakerChange, untilMs: number): void {
    statisticsTimer!.call(context.runtime, RENEWAL_MS, () => {
      if (renewed.get(key) !== change) return
      if (clock.monotonicMs() >= untilMs) return void renewed.delete(key)
      renew(key, change, untilMs)
      void store(key, change, RENEWED_TTL_MS)
    })
  }

  return (change, id) => {
    const suffix = checksum(utf8(`${change.by}\0${change.route ?? ''}`)).toString(36)
    const key = `${BREAKERS}${change.service}\0${id}\0${suffix}`
    renewed.delete(key)
    if (change.state === 'closed' || statisticsTimer === undefined) return store(key, change, TTL_MS)
    renewed.set(key, change)
    detached(() => renew(key, change, clock.monotonicMs() + TTL_MS))
    return store(key, change, RENEWED_TTL_MS)
  }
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
