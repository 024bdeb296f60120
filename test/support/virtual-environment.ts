import type { BlockRuntime } from '../../src/blocks/core/block-context.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { keepAliveAge } from '../../src/ports/key-value/keep-alive-age.ts'
import type { KeyValueStore } from '../../src/ports/key-value/key-value-store.ts'
import type { Lease } from '../../src/ports/key-value/lease.ts'
import type { ReferenceLease } from '../../src/ports/key-value/reference/reference-lease.ts'
import type { LagProbe } from '../../src/proof/test-dure/lag-probe.ts'
import { TestProcess } from '../../src/proof/test-dure/test-process.ts'
import { TestWorld } from '../../src/proof/test-dure/test-world.ts'
import { Guarantee, Violation } from './guarantee.ts'

const COST_FOLLOWS_WORK = new Guarantee('harness', 'cost follows the work')
const CALLS_RETURN = new Guarantee('harness', 'every call returns')

const HOUR_MS = 3_600_000
/** Event-loop iterations of one scenario. Most need a few thousand, however many days they skip. */
const ITERATIONS_MAX = 20_000

export interface Connection {
  readonly store: KeyValueStore
  readonly runtime: BlockRuntime
  /** Afterwards no timer of the runtime fires, and no call to the store returns. */
  kill(): void
  /** Fails all calls to the store until the result is called. The latest keep-alives were sent `keepAliveAgeMs` ago. */
  disconnect?(keepAliveAgeMs?: number): () => void
  /** Holds back the timers, requests and keep-alives of the process, as a blocked event loop does. */
  pause?(durationMs: number): void
  /** Holds back what the store sends to the process, until the result is called. With `isLost`, that breaks the connections. */
  stall?(): (isLost: boolean) => void
  /** See `TestProcess.compute`. Do not combine it with `disconnect`, because the keep-alive after it would get through. */
  compute?(durationMs: number): void
  /** The leases that the process holds now. */
  leases?(): readonly Lease[]
}

/** A store and a clock. */
export interface Environment extends AsyncDisposable {
  /** On real time, durations are shortened, and the guarantees that need exact times are not checked. */
  readonly isVirtual: boolean
  connect(name: string, onRequest: () => void): Promise<Connection>
  advance(durationMs: number): Promise<void>
  /** Lets time pass until a call has returned. */
  complete<Result>(call: Promise<Result>): Promise<Result>
}

function connect(world: TestWorld, name: string, onRequest: () => void): Connection {
  let isConnected = true
  const process = new TestProcess(world, {
    name,
    logger: undefined,
    onRequest() {
      onRequest()
      if (!isConnected) throw new DureError('unavailable', 'the store is unreachable', { retryable: true })
    },
  })
  const { store, runtime } = process
  /** Leases that get no further keep-alive. Their signals abort only when they expire. */
  const expiring = new Set<Lease>()
  /** Virtual leases send no keep-alives, so this does what an engine does when they fail. The result resumes them. */
  const stopKeepAlives = (lease: ReferenceLease, ageMs: number): (() => void) => {
    const sentMs = world.clock.nowMs - ageMs
    world.model.renew(lease.id, lease.ttlMs - ageMs)
    Object.assign(lease, { [keepAliveAge]: () => world.clock.nowMs - sentMs })
    // The last keep-alive that could renew the lease is sent shortly before it expires.
    const givingUp = runtime.timer(0.9 * lease.ttlMs - ageMs, () => {
      store.leases.delete(lease)
      expiring.add(lease)
      world.clock.timer(0.1 * lease.ttlMs, () => {
        expiring.delete(lease)
        lease.checkExpiry(Infinity)
      })
    })
    return () => {
      givingUp.cancel()
      Object.assign(lease, { [keepAliveAge]: () => 0 })
      if (store.leases.has(lease) && !process.isDead) lease.pin()
    }
  }
  return {
    store,
    runtime,
    kill: () => process.kill(),
    compute: (durationMs) => process.compute(durationMs),
    leases: () => [...store.leases, ...expiring],
    pause(durationMs) {
      process.pause()
      world.clock.timer(durationMs, () => {
        process.resume()
        // This store answers in microtasks. A real one cannot answer before the overdue timer of a lease has fired.
        for (const lease of [...store.leases]) lease.pin()
      })
    },
    disconnect(keepAliveAgeMs) {
      isConnected = false
      // A session reads the age on the timers of its lag probe, which otherwise stand still.
      if (keepAliveAgeMs !== undefined) (runtime.lagProbe as LagProbe).expect(0)
      const resumes = [...store.leases].map((lease) => stopKeepAlives(lease, keepAliveAgeMs ?? 0))
      return () => {
        isConnected = true
        for (const resume of resumes) resume()
      }
    },
  }
}

/** The store and the clock of `testDure`, for any number of processes. */
export function virtualEnvironment({ seed = 1, iterationsMax = ITERATIONS_MAX } = {}): Environment {
  const world = new TestWorld({ seed, realWaitMs: 0 })
  COST_FOLLOWS_WORK.applied()
  let iterations = 0
  const run = (durationMs: number, isDone: () => boolean): Promise<boolean> =>
    world.runUntil(world.clock.nowMs + durationMs, () => {
      if (++iterations < iterationsMax) return isDone()
      throw new Violation(COST_FOLLOWS_WORK, `the processes are still busy at ${new Date().toISOString()}`)
    })
  return {
    isVirtual: true,
    connect: async (name, onRequest) => connect(world, name, onRequest),
    advance: async (durationMs) => void (await run(durationMs, () => false)),
    async complete(call) {
      let hasReturned = false
      void Promise.allSettled([call]).then(() => (hasReturned = true))
      CALLS_RETURN.applied()
      if (await run(HOUR_MS, () => hasReturned)) return call
      throw new Violation(CALLS_RETURN, 'the last operation was pending for an hour')
    },
    [Symbol.asyncDispose]: async () => world.close(),
  }
}
