import { checkSetFull } from '../../verify/checks/set/check-set-full.ts'
import { ok, rowsClient } from '../client.ts'
import { eachWorker, limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import type { RowValue } from '../rows.ts'
import type { Workload } from '../workload.ts'

/**
 * Clients append elements to one log. Each reader resumes after the last number that it has seen, and returns all that
 * it has read so far. So a row that appears late below that number, or whose number was assigned twice, is permanently
 * missing from the reader's results.
 */
export const log: Workload = {
  name: 'log',
  description:
    'appends to a log and reads it by sequence number; no number is skipped, and no row appears late',
  appends: true,
  plan({ prefix }) {
    let elements = 0
    return {
      load: mix([
        [10, repeat(() => ({ f: 'add', value: elements++ }))],
        [1, reads()],
      ]),
      finalReads: retried(eachWorker(() => limit(1, reads()))),
      atLeast: { add: 20, read: 2 },
      open(worker) {
        const seen: RowValue[] = []
        let last = 0
        return rowsClient(worker, prefix, async (rows, { f, value }) => {
          if (f === 'add') {
            await rows.append('log/', value as number)
            return ok(value)
          }
          for (const [number, element] of await rows.readAppended('log/', last)) {
            // Every append takes one number. A gap is recorded as an element that was never added, which the checker
            // reports.
            if (number !== last + 1) seen.push(`no row ${last + 1}`)
            seen.push(element)
            last = number
          }
          return ok([...seen])
        })
      },
      check: (history) => checkSetFull(history, { linearizable: true }),
    }
  },
}

const reads = (): Generator => repeat(() => ({ f: 'read', value: null }))
