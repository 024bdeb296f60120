import { DureError } from '../../foundation/errors.ts'
import { type SqlCallOptions, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'

/**
 * Called before a duplicate transaction is skipped. The SQL transaction around it would commit its own writes a second
 * time, so this throws if it has any. Writes that may still follow can only be warned about.
 */
export async function checkDuplicateInSql(
  context: BlockContext,
  key: string,
  call: SqlCallOptions,
): Promise<void> {
  const found = `the transaction with the idempotency key "${key}" has committed before`
  if (await stagingOf(context.store).hasWritten?.({ ...call, tx: call.tx! }))
    throw new DureError(
      'not-unique',
      `${found}, so this SQL transaction would repeat its writes: roll it back, and treat the code not-unique as success`,
    )
  logOf(context).warnOnce(
    { event: 'duplicate-in-sql', where: 'transact' },
    `transact: ${found} and was skipped, but SQL that follows it commits again: make transact the last call before COMMIT`,
  )
}
