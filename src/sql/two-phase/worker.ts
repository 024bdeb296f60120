import type { BlockContext } from '../../blocks/core/block-context.ts'
import type { ClaimSession } from '../../blocks/core/claim/claim-session.ts'
import { utf8 } from '../../foundation/bytes.ts'
import type { Comparison } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { absent } from '../../ports/key-value/version.ts'
import { transactionId, workerKey } from './decision-rows.ts'

/** Of 36 characters each. */
const DIGITS = 8
const TRANSACTIONS_MAX = 36 ** 6

/** What a transaction is decided with. */
export interface Turn {
  readonly id: string
  readonly lease: Lease
  /** Holds while others leave the transaction alone. */
  readonly isAtWork: Comparison
}

interface Work extends Omit<Turn, 'id'> {
  readonly name: string
  begun: number
}

/** One row says that this process is at work, so that a transaction costs no row before its decision. */
export class Worker {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  #work: Promise<Work> | undefined

  constructor(context: BlockContext, session: ClaimSession) {
    this.#context = context
    this.#session = session
  }

  /** `store` is what the ids of all transactions of a store begin with. */
  async begin(store: string): Promise<Turn> {
    const present = this.#work
    // The transaction that started it has received the error. This one starts again.
    let work = await present?.catch(() => undefined)
    if (work === undefined || work.lease.signal.aborted || work.begun >= TRANSACTIONS_MAX) {
      if (this.#work === present) this.#work = this.#start(store)
      work = await this.#work!
    }
    const { name, lease, isAtWork } = work
    return { id: transactionId(name, work.begun++), lease, isAtWork }
  }

  async #start(store: string): Promise<Work> {
    const { lease } = await this.#session.open()
    const random = this.#context.runtime.random.id().toString(36)
    const name = `${store}-${random.slice(-DIGITS).padStart(DIGITS, '0')}`
    const key = workerKey(name)
    const { version } = await this.#context.store.put(key, utf8('null'), { ifVersion: absent, lease })
    return { name, lease, isAtWork: { key, version }, begun: 0 }
  }
}
