import { isDeepStrictEqual } from 'node:util'
import { Dure } from '../../../app/dure.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import type { BlockRuntime } from '../block-context.ts'

const TIMEOUT_MS = 24 * 60 * 60_000
const EVENTUALLY_MS = 60_000
const RETRY_MS = 30_000
const POLL_MS = 10

/** Simulated processes that share one store and run in virtual time. */
export interface Processes {
  readonly runtime: BlockRuntime
  /** The simulated `soon`, which `runtime` omits. Pass it to `start` to schedule as the Node runtime does. */
  readonly soon: NonNullable<BlockRuntime['soon']>
  /**
   * Starts a process. `kill` simulates a crash: its functions may keep running, but none of their requests reach the
   * store. `overrides` replaces parts of its runtime.
   */
  start(
    options?: ConstructorParameters<typeof Dure>[2],
    overrides?: Partial<BlockRuntime>,
  ): {
    readonly dure: Dure
    readonly store: ReferenceStore
    kill(): void
  }
  /** Creates an empty store that shares only the clock with the processes. */
  separateStore(): ReferenceStore
  sleep(delayMs: number): Promise<void>
  /** Polls until `read` returns the expected value. Throws with the last value after a minute of virtual time. */
  eventually<Value>(read: () => Promise<Value>, expected: Value): Promise<void>
  /**
   * Calls `assertion` until it does not throw, like `expect.poll` in virtual time. Throws its last error after
   * `withinMs`, which is 30 seconds by default.
   */
  retry(assertion: () => unknown, options?: { readonly withinMs: number }): Promise<void>
  /** Moves the wall clock forward without firing timers. */
  advanceClock(ms: number): void
}

/** An asynchronous schema that accepts every value. */
export const slowSchema = (sleep: Processes['sleep']): StandardSchema<unknown> => ({
  '~standard': { version: 1, vendor: 'test', validate: (value) => sleep(5).then(() => ({ value })) },
})

/** Runs a test in virtual time, where waiting takes no real time. */
export async function inVirtualTime(
  test: (processes: Processes) => Promise<void>,
  fetch?: NonNullable<BlockRuntime['fetch']>,
  seed = 1,
): Promise<void> {
  const world = new Simulation({ seed })
  let ended: { readonly error?: unknown } | undefined
  world.spawn('test').startNow((own) => {
    const { clock, random } = own
    const timer = own.timer.bind(own)
    let aheadMs = 0
    const runtime: BlockRuntime = {
      random,
      timer,
      ...(fetch && { fetch }),
      clock: { monotonicMs: () => clock.monotonicMs(), wallMs: () => clock.wallMs() + aheadMs },
    }
    const newModel = () => new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
    const model = newModel()
    const sleep = (delayMs: number) => new Promise<void>((resolve) => void timer(delayMs, resolve))
    const processes: Processes = {
      runtime,
      soon: own.soon.bind(own),
      sleep,
      separateStore: () => new ReferenceStore(newModel()),
      advanceClock: (ms) => (aheadMs += ms),
      start(options, overrides) {
        const store = new ReferenceStore(model)
        const dure = new Dure(store, overrides ? { ...runtime, ...overrides } : runtime, options)
        return { dure, store, kill: () => store.abandon() }
      },
      async eventually(read, expected) {
        const untilMs = clock.monotonicMs() + EVENTUALLY_MS
        for (;;) {
          const value = await read()
          if (isDeepStrictEqual(value, expected)) return
          if (clock.monotonicMs() > untilMs)
            throw new Error(`timed out; the last value was ${JSON.stringify(value)}`)
          await sleep(POLL_MS)
        }
      },
      async retry(assertion, { withinMs } = { withinMs: RETRY_MS }) {
        const untilMs = clock.monotonicMs() + withinMs
        for (;;) {
          try {
            await assertion()
            return
          } catch (error) {
            if (clock.monotonicMs() >= untilMs) throw error
          }
          await sleep(POLL_MS)
        }
      },
    }
    test(processes).then(
      () => (ended = {}),
      (error: unknown) => (ended = { error }),
    )
  })
  await world.runAwaiting(() => ended !== undefined, { withinMs: TIMEOUT_MS })
  if (ended === undefined) throw new Error('the test did not finish within a day of virtual time')
  if ('error' in ended) throw ended.error
}
