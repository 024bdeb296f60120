import { randomUUID } from 'node:crypto'
import { errorCodeInTransaction } from '../../../engines/postgres/connections.ts'
import { blockedBy } from '../../../engines/postgres/write/lock-wait.ts'
import {
  EXPECTED_XID,
  guardedCallSql,
  noOpenTransaction,
  serialized,
} from '../../../engines/postgres/write/serialized-transaction.ts'
import { validateStaged } from '../../../engines/postgres/write/staging.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { type Effect, ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type {
  SqlCallOptions,
  SqlStaging,
  SqlTransaction,
  StagedCommits,
} from '../../../ports/key-value/sql-transaction.ts'
import type { AttachedWrite } from './attached-writes.ts'
import type { SqlSession } from './sql-session.ts'

const TIMEOUT_MS = 5_000
const ASSIGNED_XID = 'select pg_current_xact_id_if_assigned()::text as xid'

/** The in-memory store with the option `tx` of the PostgreSQL engine. */
export class SqlStore extends ReferenceStore implements SqlStaging {
  readonly #model: ReferenceModel
  readonly #session: SqlSession

  constructor(model: ReferenceModel, session: SqlSession) {
    super(model)
    this.#model = model
    this.#session = session
  }

  async stage(
    staged: StagedCommits,
    options: CallOptions & { readonly tx: SqlTransaction },
  ): Promise<boolean> {
    validateStaged(staged, options)
    const { comparisons = [] } = staged.fence ?? {}
    const isHeld = await super.read(options, () =>
      comparisons.every(({ key, version }) => this.#session.writes.view.get(key).version === version),
    )
    await this.#attach(options.tx, isHeld ? staged : { commits: [] })
    return isHeld
  }

  protected override async read<Value>(
    options: SqlCallOptions | undefined,
    effect: Effect<Value>,
  ): Promise<Value> {
    if (options?.tx === undefined) return super.read(options, effect)
    // The statement fails if the transaction is aborted.
    const hasWritten = (await select(options.tx, ASSIGNED_XID)).xid !== null
    return super.read(options, (model) => effect(hasWritten ? this.#session.writes.view : model))
  }

  protected override async write<Value>(
    options: SqlCallOptions | undefined,
    effect: Effect<Value>,
  ): Promise<Value> {
    if (options?.tx === undefined) return this.#writeWhenUnlocked(options, effect)
    this.checkOpen(options)
    let outcome!: { readonly value: Value } | { readonly error: unknown }
    const immediate = (model: ReferenceModel): void => {
      try {
        outcome = { value: effect(model) }
      } catch (error) {
        outcome = { error }
      }
    }
    await this.#attach(options.tx, { commits: [], immediate })
    if ('error' in outcome) throw outcome.error
    return outcome.value
  }

  async #writeWhenUnlocked<Value>(options: CallOptions | undefined, effect: Effect<Value>): Promise<Value> {
    const { timeoutMs = TIMEOUT_MS } = options ?? {}
    const { clock } = this.#model
    const deadlineMs = clock.nowMs() + timeoutMs
    while (this.#session.writes.holdsLock) {
      if (await this.#session.progress(deadlineMs - clock.nowMs())) continue
      const text = `the call timed out after ${timeoutMs} ms: ${blockedBy('an open SQL transaction')}`
      throw new DureError('timeout', text, { outcome: 'failed', retryable: true })
    }
    this.checkOpen(options)
    return effect(this.#model)
  }

  async #attach(tx: SqlTransaction, write: Omit<AttachedWrite, 'onAttached'>): Promise<void> {
    const { offered } = this.#session.writes
    const id = randomUUID()
    let isAttached = false
    offered.set(id, { ...write, onAttached: () => (isAttached = true) })
    const text = guardedCallSql(`dure_test.attach($2::text, ${write.immediate !== undefined})`)
    const { result } = await select(tx, text, [EXPECTED_XID, id]).finally(() => offered.delete(id))
    if (result === null) throw noOpenTransaction()
    if (!isAttached) refuseArgument('tx is connected to another database', 'pass a transaction of dure.sql')
  }
}

async function select(
  tx: SqlTransaction,
  text: string,
  values: unknown[] = [],
): Promise<Readonly<Record<string, unknown>>> {
  try {
    return (await serialized(tx).query(text, values)).rows[0]!
  } catch (cause) {
    if (cause instanceof DureError && cause.code === 'invalid') throw cause
    throw new DureError(
      errorCodeInTransaction(cause),
      `PostgreSQL, in your transaction: ${messageOf(cause)}`,
      { cause, outcome: 'failed' },
    )
  }
}
