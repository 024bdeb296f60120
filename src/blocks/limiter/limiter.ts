import { checkNames, checkOptions, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { internal } from '../../foundation/internal.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import type { BlockContext } from '../core/block-context.ts'
import { inFlight } from '../core/monitor.ts'
import { isDureTx } from '../core/orm-adapters/open-transaction.ts'
import { joinAttempt } from '../transaction/attempt.ts'
import type { JoinOptions } from '../transaction/join.ts'
import type { Transactions } from '../transaction/transact.ts'
import type { Tx } from '../transaction/tx.ts'
import { resetLimiterKey } from './admin.ts'
import { checkLimiterKey, encodeUsage, LIMITERS, usageKey, usageOf } from './limiter-rows.ts'
import type { Quota } from './quota-turn.ts'
import { type Allowance, decide, type Rate } from './sliding-window.ts'
import type { TakeBatcher } from './take-batcher.ts'

/** The limit of each key: at most `count` units in any period of `perMs` milliseconds. */
export interface LimiterOptions extends Rate {}

export interface TakeOptions extends CallOptions {
  /**
   * How many units of the limit this call consumes: an integer from 0 to `count` (default 1). Pass 0 to read
   * `remaining` without consuming any.
   */
  readonly cost?: number | undefined
  /**
   * A `dure.transact` transaction or an open SQL transaction. The call counts toward the limit only if the transaction
   * commits. In an SQL transaction, make this call last, because it blocks the store's other writers until the
   * transaction ends.
   */
  readonly tx?: JoinOptions['tx'] | undefined
}

interface Dependencies {
  readonly context: BlockContext
  readonly takes: TakeBatcher
  readonly transactions: Transactions
}

const rateNames: Names<Rate> = { count: true, perMs: true }
const synonyms: Misplaced = {
  max: { meant: 'count' },
  limit: { meant: 'count' },
  points: { meant: 'count' },
  windowMs: { meant: 'perMs' },
  duration: { meant: 'perMs' },
}
const takeNames: Names<TakeOptions> = { cost: true, tx: true, ...callNames }
const takeSynonyms: Misplaced = {
  count: { meant: 'cost' },
  points: { meant: 'cost' },
  weight: { meant: 'cost' },
}

/**
 * A sliding-window rate limiter that all processes on the store share.
 *
 * ```ts
 * const api = dure.limiter('api', { count: 100, perMs: 60_000 })
 * const { isAllowed, retryAfterMs } = await api.take(user.id)
 * ```
 *
 * Guarantee: a key is allowed at most `count` units in any period of `perMs`, by the clocks of the calling processes. It
 * may take them all at once. A refused call takes nothing.
 */
export class Limiter {
  readonly name: string
  readonly #dependencies: Dependencies
  readonly #rate: Rate

  constructor(dependencies: Dependencies, name: string, options: LimiterOptions) {
    checkResourceName('limiter', name)
    checkNames('the options of dure.limiter', options, rateNames, synonyms)
    const { count, perMs } = options
    if (!(Number.isSafeInteger(count) && count > 0))
      refuseArgument(`count is ${described(count)}`, 'use an integer above 0')
    if (!(Number.isInteger(perMs) && perMs > 0 && perMs <= limits.ttlMsMax))
      refuseArgument(`perMs is ${described(perMs)}`, `use whole milliseconds from 1 to ${limits.ttlMsMax}`)
    this.name = name
    this.#dependencies = dependencies
    this.#rate = { count, perMs }
  }

  /**
   * Takes `cost` units from the allowance of a key, if it has that many left. It does not wait for units to free up.
   *
   * Errors: those of the store. If the `outcome` is `unknown`, the units may have been taken.
   */
  async take(key: string, options: TakeOptions = {}): Promise<Allowance> {
    const { context, takes, transactions } = this.#dependencies
    checkLimiterKey(key)
    checkOptions('limiter.take', options, takeNames, takeSynonyms)
    const { cost = 1, tx, signal, timeoutMs } = options
    const call = { signal, timeoutMs }
    validateCallOptions(call)
    if (!(Number.isInteger(cost) && cost >= 0 && cost <= this.#rate.count))
      refuseArgument(
        `cost is ${described(cost)}`,
        `use an integer from 0 to the limiter's count, which is ${this.#rate.count}`,
      )
    if (tx === undefined)
      return inFlight(context, 'limiter.take', takes.take(usageKey(this.name, key), this.#rate, cost, call))
    if (isDureTx(tx)) return this.#takeIn(tx, key, cost)
    return transactions.run((own) => this.#takeIn(own, key, cost), { ...call, tx })
  }

  /** Gives a key its whole allowance back, for example after a successful login. */
  async reset(key: string, options: CallOptions = {}): Promise<void> {
    const { context } = this.#dependencies
    checkOptions('limiter.reset', options, callNames)
    await resetLimiterKey(context.store, this.name, key, {
      signal: options.signal,
      timeoutMs: options.timeoutMs,
    })
  }

  /** @internal For the middleware in `integrations/`, and for workers, whose jobs share the key `jobs`. */
  get [internal](): Quota & { readonly context: BlockContext } {
    const { context, takes } = this.#dependencies
    return { context, key: usageKey(this.name, 'jobs'), rate: this.#rate, clock: takes.clock }
  }

  #takeIn(tx: Tx, key: string, cost: number): Promise<Allowance> {
    const { store } = this.#dependencies.context
    const row = usageKey(this.name, key)
    const attempt = joinAttempt(tx, { kind: 'limiter', name: this.name, store })
    return attempt.updateRow(`${LIMITERS}\0${this.name}`, key, (value) => {
      const { usage: before, waiters, perMs } = usageOf(row, value)
      this.#dependencies.takes.checkPeriod(row, perMs, this.#rate)
      const nowMs = this.#dependencies.takes.clock.nowMs(row, before)
      const { allowance, usage } = decide(before, this.#rate, cost, nowMs)
      return {
        result: allowance,
        put: usage === before ? undefined : encodeUsage({ usage, waiters }, this.#rate, nowMs),
      }
    })
  }
}
