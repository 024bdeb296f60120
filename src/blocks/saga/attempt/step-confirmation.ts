import { DureError } from '../../../foundation/errors.ts'
import type { Confirmation } from '../../core/claim/claim.ts'
import type { HandlerRun } from '../../core/handler-run.ts'
import type { Journal } from '../storage/journal.ts'
import type { StepRecord } from '../storage/saga-rows.ts'

/** Lets one attempt of a step or of its compensation write the step's record with `tx.confirm`. */
export class StepConfirmation {
  readonly #journal: Journal
  readonly #name: string
  readonly #recordOf: (result: unknown) => StepRecord
  #isOver = false
  #hasCommitted = false
  /** Whether the handler has called `tx.confirm`. Only the store knows whether that transaction has committed. */
  isRequested = false

  constructor(journal: Journal, name: string, recordOf: (result: unknown) => StepRecord) {
    this.#journal = journal
    this.#name = name
    this.#recordOf = recordOf
  }

  create(run: HandlerRun, result?: unknown): Confirmation {
    if (this.#isOver)
      throw new DureError(
        'lease-lost',
        `the step ${this.#name} cannot be confirmed: this attempt has timed out or returned`,
      )
    this.isRequested = true
    const { row, earlier, put } = this.#journal.prepareWrite(this.#name, this.#recordOf(result))
    return {
      conditions: [row],
      optionalConditions: earlier,
      operations: [put],
      ...run.confirmation(),
      confirmed: () => (this.#hasCommitted = true),
      withResult: (own) => this.create(run, own),
    }
  }

  /** Rejects further calls. `fence` deals with the transactions that are in flight. */
  close(): void {
    this.#isOver = true
  }

  /** Returns the confirmed record. If there is none, it stores and returns `unconfirmed`, so that none can commit later. */
  fence(unconfirmed: StepRecord): Promise<StepRecord> {
    return this.#journal.fence(this.#name, unconfirmed, { isAcknowledged: this.#hasCommitted })
  }
}
