import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import timersPromises from 'node:timers/promises'
import { DureError } from '../../foundation/errors.ts'
import type { StepHooks } from './each-after-microtasks.ts'

interface Patch {
  readonly owner: object
  readonly key: string
  readonly value: unknown
  readonly original: PropertyDescriptor | undefined
}

const RealDate = globalThis.Date

const alternatives = {
  wall: 'runtime.clock.wallMs()',
  monotonic: 'runtime.clock.monotonicMs()',
  random: 'runtime.random',
  id: 'runtime.random.id()',
  timer: 'runtime.timer(delayMs, fire)',
  soon: 'runtime.soon(run)',
  network: 'runtime.network',
  deadline: 'an AbortController and runtime.timer(delayMs, fire)',
} as const

/**
 * Blocks nondeterministic APIs while simulated code runs: each such call throws an error that names its replacement.
 * The APIs are restored whenever the simulation yields to other code of the process.
 *
 * Calls from Node's own code are allowed: a write to stdout uses `nextTick` and is harmless.
 */
export class ForbiddenCalls implements StepHooks {
  #patches: Patch[] | undefined
  #isClosed = false
  #violation: DureError | undefined

  /** The error for the first forbidden call. It is recorded even if the simulated code caught the error. */
  get violation(): DureError | undefined {
    return this.#violation
  }

  enter(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#patches ??= this.#collect()
    for (const { owner, key, value } of this.#patches) {
      Object.defineProperty(owner, key, { value, configurable: true, enumerable: true, writable: true })
    }
    // Named ESM imports of Node's built-in modules are separate bindings, so update them to the patched functions.
    syncBuiltinESMExports()
  }

  leave(): void {
    if (!this.#isClosed || this.#patches === undefined) return
    this.#isClosed = false
    for (const { owner, key, original } of this.#patches) {
      if (original === undefined) Reflect.deleteProperty(owner, key)
      else Object.defineProperty(owner, key, original)
    }
    syncBuiltinESMExports()
  }

  #collect(): Patch[] {
    const patches: Patch[] = []
    const put = (owner: object, key: string, value: unknown): void => {
      const original = Object.getOwnPropertyDescriptor(owner, key)
      // Skip non-configurable properties, which cannot be patched. This affects `getRandomValues` of `node:crypto`,
      // which is still blocked because it calls another function that is patched.
      if (original?.configurable !== false) patches.push({ owner, key, value, original })
    }
    const close = (owner: object, prefix: string, key: string, replacement: string): void => {
      const original: unknown = Reflect.get(owner, key)
      if (typeof original === 'function') {
        put(owner, key, this.#closed(prefix + key, replacement, original as (...args: never) => unknown))
      }
    }

    put(globalThis, 'Date', this.#closedDate())
    close(performance, 'performance.', 'now', alternatives.monotonic)
    close(Math, 'Math.', 'random', `${alternatives.random}.next()`)
    close(globalThis, '', 'fetch', alternatives.network)
    close(AbortSignal, 'AbortSignal.', 'timeout', alternatives.deadline)
    for (const key of ['setTimeout', 'setInterval']) {
      close(globalThis, '', key, alternatives.timer)
      close(timers, 'timers.', key, alternatives.timer)
      close(timersPromises, 'timers/promises ', key, alternatives.timer)
    }
    for (const owner of [globalThis, timers, timersPromises])
      close(owner, '', 'setImmediate', alternatives.soon)
    close(process, 'process.', 'nextTick', alternatives.soon)
    close(process, 'process.', 'uptime', alternatives.monotonic)
    const hrtime = this.#closed('process.hrtime', alternatives.monotonic, process.hrtime)
    Reflect.set(
      hrtime,
      'bigint',
      this.#closed('process.hrtime.bigint', alternatives.monotonic, process.hrtime.bigint),
    )
    put(process, 'hrtime', hrtime)
    for (const owner of [globalThis.crypto, crypto]) {
      close(owner, 'crypto.', 'randomUUID', alternatives.id)
      close(owner, 'crypto.', 'getRandomValues', alternatives.random)
    }
    for (const key of ['randomBytes', 'randomInt', 'randomFill', 'randomFillSync']) {
      close(crypto, 'crypto.', key, alternatives.random)
    }
    return patches
  }

  #closed(
    name: string,
    replacement: string,
    original: (...args: never) => unknown,
  ): (...args: never) => unknown {
    const guard = this
    return function closed(this: unknown, ...args: never): unknown {
      if (isCalledByNode()) return Reflect.apply(original, this, args)
      return guard.#refuse(`${name}()`, replacement)
    }
  }

  #closedDate(): typeof Date {
    const guard = this
    return new Proxy(RealDate, {
      construct(target, args, newTarget) {
        if (args.length === 0 && !isCalledByNode()) {
          guard.#refuse('new Date()', `new Date(${alternatives.wall})`)
        }
        return Reflect.construct(target, args, newTarget)
      },
      apply(target) {
        if (isCalledByNode()) return target()
        return guard.#refuse('Date()', `new Date(${alternatives.wall}).toString()`)
      },
      get(target, key, receiver) {
        if (key === 'now') return guard.#closed('Date.now', alternatives.wall, target.now)
        return Reflect.get(target, key, receiver)
      },
    })
  }

  #refuse(name: string, replacement: string): never {
    const error = new DureError(
      'unsupported',
      `${name} was called during a simulation, where it would make the run nondeterministic; use ${replacement} instead`,
    )
    this.#violation ??= error
    throw error
  }
}

/** Whether the blocked API was called by Node's internal code, judging by the stack trace. */
function isCalledByNode(): boolean {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 4
  const { stack } = new Error()
  Error.stackTraceLimit = limit
  // In the stack trace, line 0 is the message, 1 this function, 2 the blocked function, and 3 its caller.
  return /\(?node:/.test(stack?.split('\n')[3] ?? '')
}
