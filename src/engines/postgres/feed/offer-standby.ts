import { DureError } from '../../../foundation/errors.ts'
import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { OFFER_MS } from '../schema/offers.ts'

const CALL_MS = 5_000

interface WatchedOffer {
  readonly subscription: number
  /** The row that a revocation writes, with the version of the offer. */
  readonly row: HintedRow
}

/** Checks that the offers to other workers are accepted, as a standby checks that a hinted row is claimed. */
export class OfferStandby {
  readonly #connections: Connections
  readonly #onOverdue: (subscription: number, row: HintedRow) => void
  /** The offers that are checked together, by the time of that check on the monotonic clock. */
  readonly #checks = new Map<number, WatchedOffer[]>()
  #isClosed = false

  constructor(connections: Connections, onOverdue: (subscription: number, row: HintedRow) => void) {
    this.#connections = connections
    this.#onOverdue = onOverdue
  }

  watch(subscription: number, row: HintedRow): void {
    const nowMs = performance.now()
    const atMs = Math.ceil(nowMs / OFFER_MS + 1) * OFFER_MS
    if (!this.#checks.has(atMs)) {
      this.#checks.set(atMs, [])
      setTimeout(() => void this.#check(atMs), Math.ceil(atMs - nowMs)).unref()
    }
    this.#checks.get(atMs)!.push({ subscription, row })
  }

  close(): void {
    this.#isClosed = true
  }

  async #check(atMs: number): Promise<void> {
    const offers = this.#checks.get(atMs)!
    this.#checks.delete(atMs)
    if (this.#isClosed) return
    const text = `select version from ${this.#connections.schema}.offer where version = any($1::text::bigint[])`
    const values = [`{${offers.map(({ row }) => row.version)}}`]
    try {
      const rows = await this.#connections.query(new Call(CALL_MS), { text, values })
      const overdue = new Set(rows.map(({ version }) => Number(version)))
      for (const { subscription, row } of offers)
        if (overdue.has(row.version)) this.#onOverdue(subscription, row)
    } catch (error) {
      // The expiry poll revokes the offers too, and reports an error that lasts.
      if (!(error instanceof DureError)) throw error
    }
  }
}
