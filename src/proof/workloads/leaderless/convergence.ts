import { ok, rowsClient, versioned } from '../client.ts'
import { after, mix, repeat, retried, sequence } from '../generator/combinators.ts'
import type { Asking, Request } from '../generator/generator.ts'
import { inKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'
import { checkConvergence } from './check-convergence.ts'

const settings = { copy: 'quorum', copies: 3, write: 1, read: 1, conflicts: 'newest' } as const

/**
 * The number of writes after which the load moves to a new key. Only the loss of a key's last write can be detected, so
 * more keys give more chances to detect one.
 */
const WRITES_PER_KEY = 20
/** The number of keys in use at a time. */
const KEYS_AT_ONCE = 4
/** The number of final reads of each key. They come from different clients, and so from different nodes. */
const FINAL_READS = 3
/** The time that nodes get to converge after a partition heals. */
export const SETTLED_AFTER_MS = 5_000

/** Eventual consistency: any node accepts writes alone, and in the end all nodes have the newest write. */
export const convergenceLoad: Workload = {
  name: 'convergence',
  description: 'writes on all sides of a network partition; in the end all nodes have the newest writes',
  trustsDisks: true,
  plan({ prefix }) {
    let values = 0
    const newKeys = (): number => KEYS_AT_ONCE + Math.floor(values / WRITES_PER_KEY)
    const anyKey = ({ random }: Asking): number => newKeys() - random.integer(1, KEYS_AT_ONCE)
    function* readsOfAll(): Iterable<Request> {
      for (let key = 0; key < newKeys(); key++) {
        for (let i = 0; i < FINAL_READS; i++) yield { f: 'final', value: null, key }
      }
    }
    return {
      load: mix([
        repeat((asking) => ({ f: 'read', value: null, key: anyKey(asking) })),
        repeat((asking) => ({ f: 'write', value: values++, key: anyKey(asking) })),
      ]),
      finalReads: after(SETTLED_AFTER_MS, retried(sequence(readsOfAll()))),
      atLeast: { read: 10, write: 10, final: 1 },
      open: (worker) =>
        rowsClient(worker, prefix, async (rows, { f, value, key }) => {
          const name = `key/${key}`
          if (f === 'write') return ok(versioned(value, await rows.write(name, value as number)))
          const row = await rows.read(name)
          return ok(versioned(row.value, row.version))
        }),
      check: (history) => checkConvergence(history),
    }
  },
}

export const convergence = inKeyspace(convergenceLoad, settings)
