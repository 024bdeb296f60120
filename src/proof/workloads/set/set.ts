import { absent } from '../../../ports/key-value/version.ts'
import { checkSetFull } from '../../verify/checks/set/check-set-full.ts'
import { ok, rowsClient } from '../client.ts'
import { eachWorker, limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import type { Workload } from '../workload.ts'

/** Clients add elements, one row each. A read that starts after an element was acknowledged must include it. */
export const set: Workload = {
  name: 'set',
  description: 'adds elements and reads all of them; no acknowledged element is ever missing',
  plan({ prefix }) {
    let elements = 0
    const adds = repeat(() => ({ f: 'add', value: elements++ }))
    return {
      load: mix([
        [50, adds],
        [1, reads()],
      ]),
      finalReads: retried(eachWorker(() => limit(1, reads()))),
      atLeast: { add: 20, read: 2 },
      open: (worker) =>
        rowsClient(worker, prefix, async (rows, { f, value }) => {
          if (f === 'read') return ok([...(await rows.readAll('element/')).values()].map((row) => row.value))
          // Padding to eight digits makes the key order equal the numeric order.
          const name = `element/${String(value).padStart(8, '0')}`
          await rows.write(name, value as number, { ifVersion: absent })
          return ok(value)
        }),
      check: (history) => checkSetFull(history, { linearizable: true }),
    }
  },
}

const reads = (): Generator => repeat(() => ({ f: 'read', value: null }))
