import { utf8 } from '../../../foundation/bytes.ts'
import type { KeyspaceSettings } from '../../../ports/cluster/keyspace-settings.ts'
import { checkCounter } from '../../verify/checks/counter/check-counter.ts'
import { ok, rowsClient } from '../client.ts'
import { after, eachWorker, limit, repeat, retried } from '../generator/combinators.ts'
import { inKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'
import { SETTLED_AFTER_MS } from './convergence.ts'

const settings: KeyspaceSettings = {
  copy: 'quorum',
  copies: 3,
  write: 2,
  read: 1,
  conflicts: 'merge',
  type: 'counter',
}

const ADDED_MAX = 5

/**
 * Clients on all sides of a network partition add to a number. In the end, each acknowledged addition must count once.
 * With `isCurrent`, clients also read during the run, and each read must include all additions acknowledged before it.
 */
export const additionsLoad = ({ isCounter = true, isCurrent = false }): Workload => ({
  name: 'additions',
  description: 'adds to a counter on all sides of a network partition; in the end each addition counts once',
  plan({ prefix }) {
    return {
      load: repeat(({ random }) =>
        isCurrent && random.next() < 0.5
          ? { f: 'read', value: null }
          : { f: 'add', value: random.integer(1, ADDED_MAX) },
      ),
      finalReads: after(
        SETTLED_AFTER_MS,
        retried(
          eachWorker(() =>
            limit(
              1,
              repeat(() => ({ f: 'read', value: null })),
            ),
          ),
        ),
      ),
      atLeast: { add: 10, read: 1 },
      open: (worker) =>
        rowsClient(worker, prefix, async (rows, { f, value }) => {
          const { store } = worker
          if (f === 'add' && isCounter && store.guarantees.leaderless === true) {
            await store.update!(utf8(`${prefix}count`), [['add', value as number]])
            return ok(value)
          }
          const { value: counted, version } = await rows.read('count')
          if (f === 'read') return ok(counted ?? 0)
          await rows.write('count', ((counted ?? 0) as number) + (value as number), { ifVersion: version })
          return ok(value)
        }),
      check: (history) => checkCounter(history),
    }
  },
})

export const additions = inKeyspace(additionsLoad({}), settings)
