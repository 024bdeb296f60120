import { checkSessionGuarantees } from '../../verify/checks/session/check-session-guarantees.ts'
import { sessionGuarantees } from '../../verify/checks/session/guarantee.ts'
import { ok, rowsClient, versioned } from '../client.ts'
import { eachWorker, mix, repeat, retried, sequence } from '../generator/combinators.ts'
import type { Workload } from '../workload.ts'

const KEYS = 4
const keys = Array.from({ length: KEYS }, (_, key) => key)

/** Checks the four session guarantees, using the versions that the store returns. */
export const session: Workload = {
  name: 'session',
  description:
    'reads and writes a few keys; no client reads anything older than it wrote or read before (the four session guarantees)',
  plan({ prefix }) {
    let values = 0
    return {
      load: mix([
        repeat(({ random }) => ({ f: 'read', value: null, key: random.integer(0, KEYS - 1) })),
        repeat(({ random }) => ({ f: 'write', value: values++, key: random.integer(0, KEYS - 1) })),
      ]),
      finalReads: retried(eachWorker(() => sequence(keys.map((key) => ({ f: 'read', value: null, key }))))),
      atLeast: { read: 10, write: 10 },
      open: (worker) =>
        rowsClient(worker, prefix, async (rows, { f, value, key }) => {
          const name = `key/${key}`
          if (f === 'read') {
            const row = await rows.read(name)
            return ok(versioned(row.value, row.version))
          }
          return ok(versioned(value, await rows.write(name, value as number)))
        }),
      check: (history) => checkSessionGuarantees(history),
    }
  },
}

/**
 * The `session` workload for SQL replicas. They do not promise monotonic reads: a second read may lack another client's
 * write that the first read saw.
 */
export const sqlSession: Workload = {
  name: 'sql-session',
  description:
    'the load of session; every client reads its own writes (all session guarantees but monotonic reads)',
  plan: (options) => ({
    ...session.plan(options),
    check: (history) =>
      checkSessionGuarantees(history, {
        guarantees: sessionGuarantees.filter((name) => name !== 'monotonic-reads'),
      }),
  }),
}
