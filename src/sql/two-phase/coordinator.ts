import type { BlockContext } from '../../blocks/core/block-context.ts'
import type { ClaimSession } from '../../blocks/core/claim/claim-session.ts'
import { utf8 } from '../../foundation/bytes.ts'
import type { Comparison } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { absent } from '../../ports/key-value/version.ts'
import { coordinatorKey, transactionId } from './decision-rows.ts'

/** The number of base-36 digits in the random part of a coordinator's name. */
const DIGITS = 8
const TRANSACTIONS_MAX = 36 ** 6

/** The data that the coordinator needs to write the decision of one transaction. */
export interface TransactionHandle {
  readonly id: string
  readonly lease: Lease
  /**
   * A condition for store writes that holds while this coordinator's registration row exists, that is, until its lease
   * ends. Until then, recovery does not roll back the coordinator's undecided transactions.
   */
  readonly isCoordinatorAlive: Comparison
}

interface Registration extends Omit<TransactionHandle, 'id'> {
  readonly name: string
  transactionCount: number
}

/**
 * Registers this process as a two-phase commit coordinator, by storing a row that expires with the process's lease.
 * That one row shows recovery that all of the process's transactions are still live, so a transaction needs no store
 * write before its commit decision.
 */
export class Coordinator {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  #registration: Promise<Registration> | undefined

  constructor(context: BlockContext, session: ClaimSession) {
    this.#context = context
    this.#session = session
  }

  /** Allocates a transaction id. `storeId` is the prefix of all transaction ids of this store. */
  async begin(storeId: string): Promise<TransactionHandle> {
    const current = this.#registration
    // Register again if the previous registration failed. Its error can be ignored here, because an earlier `begin`
    // call has already thrown it.
    let registration = await current?.catch(() => undefined)
    if (
      registration === undefined ||
      registration.lease.signal.aborted ||
      registration.transactionCount >= TRANSACTIONS_MAX
    ) {
      if (this.#registration === current) this.#registration = this.#register(storeId)
      registration = await this.#registration!
    }
    const { name, lease, isCoordinatorAlive } = registration
    return { id: transactionId(name, registration.transactionCount++), lease, isCoordinatorAlive }
  }

  async #register(storeId: string): Promise<Registration> {
    const { lease } = await this.#session.open()
    const random = this.#context.runtime.random.id().toString(36)
    const name = `${storeId}-${random.slice(-DIGITS).padStart(DIGITS, '0')}`
    const key = coordinatorKey(name)
    const { version } = await this.#context.store.put(key, utf8('null'), { ifVersion: absent, lease })
    return { name, lease, isCoordinatorAlive: { key, version }, transactionCount: 0 }
  }
}
