import pg from 'pg'
import { vi } from 'vitest'

/** Enough for a client to react to a response, although it defers work to batch it. */
const EVENT_LOOP_ITERATIONS = 10
/** Work has ended when this much virtual time has passed without a statement. */
const QUIET_MS = 120
const IDLE_STEP_MS = 20

const { query, connect, emit } = pg.Client.prototype

/**
 * Runs the statements of all `pg` clients in this process one at a time, in virtual time. Each takes a millisecond, and
 * its response and notifications are delivered before the next one starts. So the load of the machine changes neither
 * how requests are batched nor when timers fire.
 */
export class Lockstep implements Disposable {
  readonly #pending: { readonly text: string; readonly send: () => Promise<void> }[] = []
  readonly #connecting: Promise<unknown>[] = []
  /** The listening clients, with the notifications that they have yet to see. */
  readonly #listeners = new Map<pg.Client, unknown[]>()

  constructor() {
    vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance', 'hrtime'],
    })
    intercept('query', (client, args) => this.#enqueue(client, args))
    intercept('connect', (client, args) => {
      this.#connecting.push(new Promise((resolve) => client.once('connect', resolve).once('end', resolve)))
      return Reflect.apply(connect, client, args)
    })
    intercept('emit', (client, args) => {
      const held = args[0] === 'notification' ? this.#listeners.get(client) : undefined
      return held?.push(args[1]) ?? Reflect.apply(emit, client, args)
    })
  }

  /** Runs `work` and all that follows from it. Returns its result, and the statements that were sent. */
  async run<Value>(work: () => Promise<Value>): Promise<{ value: Value; statements: string[] }> {
    const statements: string[] = []
    const result = work()
    let hasEnded = false
    void Promise.allSettled([result]).then(() => (hasEnded = true))
    for (let quietMs = 0; !hasEnded || quietMs < QUIET_MS;) {
      const stepMs = quietMs === 0 ? 1 : IDLE_STEP_MS
      quietMs += stepMs
      vi.advanceTimersByTime(stepMs)
      await this.#settle()
      const next = this.#pending.shift()
      if (next === undefined) continue
      quietMs = 0
      statements.push(next.text)
      await next.send()
      await this.#settle()
      await this.#deliverNotifications()
    }
    return { value: await result, statements }
  }

  /** Sends a statement of the test itself, immediately. */
  bypass(client: pg.Client, text: string): Promise<pg.QueryResult> {
    return Reflect.apply(query, client, [text])
  }

  [Symbol.dispose](): void {
    Object.assign(pg.Client.prototype, { query, connect, emit })
    vi.useRealTimers()
    for (const { send } of this.#pending.splice(0)) void send()
  }

  #enqueue(client: pg.Client, args: unknown[]): Promise<unknown> {
    const [config] = args as [string | { readonly text: string }]
    const text = typeof config === 'string' ? config : config.text
    if (text.startsWith('listen ')) this.#listeners.set(client, [])
    return new Promise((resolve, reject) => {
      this.#pending.push({ text, send: () => Reflect.apply(query, client, args).then(resolve, reject) })
    })
  }

  async #settle(): Promise<void> {
    do {
      await Promise.all(this.#connecting.splice(0))
      for (let i = 0; i < EVENT_LOOP_ITERATIONS; i++) await new Promise((resolve) => setImmediate(resolve))
    } while (this.#connecting.length > 0)
  }

  async #deliverNotifications(): Promise<void> {
    for (const [client, held] of this.#listeners) {
      // The server sends pending notifications before it completes a statement, even an empty one.
      await this.bypass(client, '')
      for (const notification of held.splice(0)) emit.call(client, 'notification', notification)
    }
  }
}

function intercept(method: keyof pg.Client, handle: (client: pg.Client, args: unknown[]) => unknown): void {
  Object.assign(pg.Client.prototype, {
    [method](this: pg.Client, ...args: unknown[]) {
      return handle(this, args)
    },
  })
}
