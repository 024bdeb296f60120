import { type BlockRuntime, sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { type HoldResponse, holdHandler, holdHeaders } from '../../../blocks/reservation/hold-handler.ts'
import { Reservations, type Reserving } from '../../../blocks/reservation/reservations.ts'
import { listSagas } from '../../../blocks/saga/inspect.ts'
import { readEnd, rowKey } from '../../../blocks/saga/storage/saga-rows.ts'
import { Service } from '../../../blocks/service/service.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext } from '../workload.ts'
import type { FlakyHttp, Served } from './flaky-http.ts'

/** The number of services in each reservation. */
export const SERVICES = 3
/** The share of handlers that pause between two services for longer than the timeout of their reservation. */
const PAUSED_RATE = 0.05
const PAUSE_MS_MAX = 3_000
const FAILS_RATE = 0.02
/**
 * The maximum clock skew of a process. It matters because the process that runs a reservation's saga uses its own clock
 * for the timeout.
 */
const CLOCK_OFF_MS_MAX = 1_000
/**
 * A marker that callers and services write into a request body after they are done with it. If the other side ever sees
 * the marker, the body was passed by reference instead of copied.
 */
const MUTATED = -1
const UNAWARE_MS = 5_000

/** Whether one of the services refuses this reservation. */
export const isRefused = (value: number): boolean => value % 5 === 3

export type ServiceEffect = 'cancel' | 'confirm' | 'mutated' | 'try'

interface Wish {
  value: number
  readonly service: number
}

/**
 * A process that makes reservations and runs the participating services. A service logs each action on a hold in the
 * transaction that performs it.
 */
export class ReservingProcess {
  readonly #context: WorkerContext
  readonly #place: string
  readonly #http: FlakyHttp
  readonly #session: ClaimSession
  readonly #reservations: Reservations
  readonly #stories: Keyspace<readonly ServiceEffect[]>
  readonly #served: Served

  constructor(context: WorkerContext, place: string, http: FlakyHttp) {
    const { clock, random } = context.runtime
    const aheadMs = random.integer(-CLOCK_OFF_MS_MAX, CLOCK_OFF_MS_MAX)
    const runtime: BlockRuntime = {
      random,
      clock: { monotonicMs: () => clock.monotonicMs(), wallMs: () => clock.wallMs() + aheadMs },
      timer: context.runtime.timer.bind(context.runtime),
      fetch: http.fetchOf(context.runtime),
    }
    this.#context = context
    this.#place = place
    this.#http = http
    this.#session = new ClaimSession(context)
    this.#reservations = new Reservations(
      { ...context, runtime },
      this.#session,
      (name) => new Service({ ...context, runtime }, this.#session, name),
    )
    this.#stories = new Keyspace(context.store, `${place}holds`)
    this.#served = this.#services()
    http.serve(this.#served)
  }

  /** Returns whether all parts were reserved. */
  async reserve(value: number, timeoutMs: number): Promise<boolean> {
    try {
      await this.#reservations.run(`${this.#place}${value}`, (parts) => this.#ask(parts, value), {
        timeoutMs,
      })
      return true
    } catch (error) {
      if (error instanceof DureError && error.code === 'not-acquired') return false
      throw error
    }
  }

  /**
   * Simulates a crash by closing the session. Other processes take over this process's sagas, while it keeps running
   * for `UNAWARE_MS`.
   */
  async die(): Promise<void> {
    await this.#session.close()
    void sleep(this.#context.runtime, UNAWARE_MS).then(() => this.close())
  }

  async close(): Promise<void> {
    this.#http.leave(this.#served)
    // Close the session first. Closing the reservations can take long while requests are waiting for a service.
    await this.#session.close()
    await this.#reservations.close()
  }

  /**
   * Returns the final state: the decision of each reservation, and the log of each hold. Throws until every service has
   * received every decision, unless `isLate` says that the remaining reservations will never end.
   */
  async ended(timeoutMs: number, isLate: (left: number) => boolean): Promise<HistoryValue> {
    const decisions = new Map<string, string>()
    for await (const { id, state } of listSagas(this.#context, 'dure-reserve', { timeoutMs })) {
      if (id.startsWith(this.#place)) decisions.set(id.slice(this.#place.length), state)
    }
    const left = [...decisions.values()].filter((state) => state !== 'done').length
    if ((left > 0 || this.#http.isBusy) && !isLate(left)) throw new UnfinishedWork({ reservations: left })
    // Read all saga results with one range request. The test network drops some responses, so a long series of single
    // reads would almost never complete.
    const ends = rowKey('dure-reserve', 'end', this.#place)
    for await (const row of this.#context.store.range(prefixRange(ends), { timeoutMs })) {
      const id = text(row.key.subarray(ends.length))
      const end = readEnd(row, id)
      if (decisions.get(id) === 'done' && 'result' in end) decisions.set(id, end.result as string)
    }
    const stories = new Map<string, readonly ServiceEffect[]>()
    for await (const { key, value } of this.#stories.list({ timeoutMs })) {
      stories.set(key.slice(this.#place.length), value)
    }
    return new Map<string, HistoryValue>([
      ['decisions', decisions],
      ['holds', stories],
    ])
  }

  async #ask(parts: Reserving, value: number): Promise<void> {
    const { runtime } = this.#context
    const ask = async (service: number): Promise<void> => {
      if (runtime.random.next() < PAUSED_RATE) await sleep(runtime, runtime.random.integer(0, PAUSE_MS_MAX))
      const wish: Wish = { value, service }
      const asked = parts.try(`http://service/${service}`, wish)
      wish.value = MUTATED
      await asked
    }
    const all = Array.from({ length: SERVICES }, (_, service) => service)
    if (value % 2 === 0) await Promise.all(all.map(ask))
    else for (const service of all) await ask(service)
    if (runtime.random.next() < FAILS_RATE) throw new Error('the function has failed')
  }

  /** Creates the HTTP handler for all participating services. Every process runs all of them. */
  #services(): Served {
    const { store } = this.#context
    const transactions = new Transactions(this.#context)
    const note =
      (deed: ServiceEffect) =>
      async (
        tx: Parameters<Parameters<Transactions['run']>[0]>[0],
        wish: Wish,
        key: string,
      ): Promise<void> => {
        const { value } = wish
        wish.value = MUTATED
        const { value: before = [] } = await tx.get(this.#stories, key)
        if (deed === 'try' && wish.service === SERVICES - 1 && isRefused(value)) throw new Error('no')
        tx.put(this.#stories, key, [...before, value === MUTATED ? 'mutated' : deed])
      }
    const answer: (key: string, phase: string, wish: Wish) => Promise<HoldResponse> = holdHandler<Wish>(
      { store, transact: (run) => transactions.run(run) },
      { try: note('try'), confirm: note('confirm'), cancel: note('cancel') },
    )
    return (_, { headers, body }) => {
      const { [holdHeaders.key]: key, [holdHeaders.phase]: phase } = headers as Record<string, string>
      return answer(decodeURIComponent(key!), phase!, JSON.parse(body as string) as Wish)
    }
  }
}
