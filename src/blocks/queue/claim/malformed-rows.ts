import { text } from '../../../foundation/bytes.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { deadLetterOfMalformed } from '../dead-letter/dead-letter-rows.ts'
import type { Task } from '../job-handler.ts'
import type { MalformedRow } from './job-scanner.ts'

interface Options extends Pick<Task<unknown, unknown>, 'queue' | 'keepsResults' | 'keepMs'> {
  readonly where: string
  readonly onTrouble?: OnTrouble | undefined
}

/**
 * Returns a function that dead-letters rows that cannot be decoded as jobs. In the internal queue of a saga, such a row
 * is reported once and skipped instead.
 */
export function malformedRowHandler(
  context: BlockContext,
  { queue, keepsResults, keepMs, where, onTrouble }: Options,
): (rows: readonly MalformedRow[]) => Promise<void> {
  const { store, runtime } = context
  const reported = new Set<string>()
  return async (rows) => {
    for (const { row, error } of rows) {
      if (keepsResults) {
        const operations = deadLetterOfMalformed({ runtime, queue, keepMs }, row, error)
        const comparisons = [{ key: row.key, version: row.version }]
        if (!(await store.commit({ comparisons, operations })).committed) continue
      } else if (reported.size === reported.add(text(row.key)).size) continue
      reportTrouble(context, onTrouble, {
        kind: keepsResults ? 'dead-letter' : 'failed',
        where,
        error,
        summary: `a malformed row was ${keepsResults ? 'dead-lettered' : 'skipped'}`,
      })
    }
  }
}
