import { DureError } from '../../../../foundation/errors.ts'
import { wordsOf } from './read-only-statement.ts'

/** What a connection remembers about its previous statement. */
export type Diagnostic = 'count' | 'warnings'

/** Avoids tokenizing most statements. */
const MAY_ASK = /found_rows|row_count|warning|error/i

/** What the first statement of a query asks about the statement before it, if anything. */
export function diagnosticOf(text: string): Diagnostic | undefined {
  if (!MAY_ASK.test(text)) return undefined
  const words = [...wordsOf(text)].filter((word) => !/^['"`]/.test(word))
  const first = words.join(' ').split(';')[0]!
  if (/^(create|alter) /.test(first)) return undefined
  if (/\b(found_rows|row_count) \(/.test(first)) return 'count'
  const asksForWarnings = /^show (count \( \* \) )?(warnings|errors)\b|@ @ (\w+ \. )?(warning|error)_count\b/
  return asksForWarnings.test(first) ? 'warnings' : undefined
}

export function refuseDiagnostic(): never {
  throw new DureError(
    'invalid',
    'row_count(), found_rows() and "show warnings" would not refer to your previous statement here: run both in the same transaction, or use affectedRows and warningStatus',
  )
}
