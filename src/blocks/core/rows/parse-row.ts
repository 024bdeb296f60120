import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { BlockContext } from '../block-context.ts'
import { errorText } from '../error-text.ts'
import { logOf } from '../monitor.ts'

/** Called with the error for a malformed row. If it returns, the row is skipped. */
export type OnMalformed = (error: unknown) => void

export const rethrow: OnMalformed = (error) => {
  throw error
}

/** Returns an `OnMalformed` callback that logs each malformed row once. */
export const logMalformed =
  (context: BlockContext, where: string): OnMalformed =>
  (err) =>
    logOf(context).warnOnce(
      { event: 'malformed-row', where, err },
      `${where}: skipped a row: ${errorText(err)}`,
    )

/**
 * Parses a JSON row that a block wrote. Throws `corrupt`, and names the row, if it is not JSON or does not have the
 * expected shape.
 */
export function parseRow<Row>(key: Uint8Array, value: Uint8Array, isValid: (row: Row) => boolean): Row {
  let cause: unknown
  try {
    const row = JSON.parse(text(value)) as Row
    if (isValid(row)) return row
  } catch (error) {
    cause = error
  }
  const name = JSON.stringify(new TextDecoder().decode(key))
  throw new DureError('corrupt', `the row ${name} is malformed: repair or delete it`, { cause })
}
