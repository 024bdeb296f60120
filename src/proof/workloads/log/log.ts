import { checkSetFull } from '../../verify/checks/set/check-set-full.ts'
import { ok, rowsClient } from '../client.ts'
import { eachWorker, limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import type { RowValue } from '../rows.ts'
import type { Workload } from '../workload.ts'

/**
 * A workload in which clients append elements to one log, and readers tail it by sequence number. Each read reports all
 * elements that its reader has seen so far.
 *
 * Readers never go back. If a row becomes visible after a higher-numbered row, or reuses a sequence number, a reader
 * misses it permanently, which the check detects.
 */
export const log: Workload = {
  name: 'log',
  description:
    'appends to a log and reads it by sequence number; no number is skipped, and no row appears late',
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
            // Sequence numbers must be consecutive. On a gap, record a marker that no client added, so that the checker
            // reports an anomaly.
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
