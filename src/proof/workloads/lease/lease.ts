import { DureError } from '../../../foundation/errors.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { checkFencedMutualExclusion } from '../../verify/checks/mutual-exclusion/check-fenced-mutual-exclusion.ts'
import { fail, ok } from '../client.ts'
import { call } from '../generator/generator.ts'
import { Rows } from '../rows.ts'
import type { Answer, Workload } from '../workload.ts'

const TTL_MS = 1_000
const RELEASE_RATE = 0.2

/**
 * Tests a lock that is stored as a row attached to a lease, so the lock is freed when the lease expires. The protected
 * resource rejects any fencing token lower than the highest it has seen, so a holder that is unaware of losing its
 * lease does no harm.
 */
export const lease: Workload = {
  name: 'lease',
  description:
    'holds a row on a lease and uses a fenced resource; tokens increase, and none is used after a newer one',
  plan({ prefix }) {
    /** The lease that each worker believes it holds. */
    const held = new Map<number, Lease>()
    return {
      load: {
        next({ worker, random }) {
          const token = held.get(worker)?.token
          if (token === undefined) return call({ f: 'acquire', value: null })
          return call({ f: random.next() < RELEASE_RATE ? 'release' : 'use', value: token })
        },
      },
      atLeast: { acquire: 5, use: 5, release: 3 },
      open: (context) => ({
        async invoke({ f }, { timeoutMs }): Promise<Answer> {
          const { store, runtime, worker } = context
          const rows = new Rows(store, prefix, runtime, timeoutMs)
          if (f === 'acquire') {
            const acquired = await acquire(store, rows, timeoutMs)
            if (acquired === undefined) return fail('held')
            held.set(worker, acquired)
            return ok(acquired.token)
          }
          const own = held.get(worker)!
          if (f === 'use') {
            // If the lease is lost, still use the resource one last time, to test that the fencing token makes the
            // stale call harmless.
            if (own.signal.aborted) held.delete(worker)
            return use(rows, own.token)
          }
          held.delete(worker)
          await own.release({ timeoutMs })
          return ok(own.token)
        },
        async close() {
          const own = held.get(context.worker)
          held.delete(context.worker)
          await own?.release()
        },
      }),
      check: (history) => checkFencedMutualExclusion(history),
    }
  },
}

/** Tries to take the lock by writing its row under a new lease. Returns undefined if another client holds the lock. */
async function acquire(store: KeyValueStore, rows: Rows, timeoutMs: number): Promise<Lease | undefined> {
  const granted = await store.lease({ ttlMs: TTL_MS, timeoutMs })
  try {
    await rows.write('holder', granted.token, { ifVersion: absent, lease: granted })
    return granted
  } catch (error) {
    // The write can have succeeded despite the error. Releasing the lease deletes the row in that case.
    void granted.release().catch(() => {})
    if (error instanceof DureError && error.code === 'comparison-failed') return undefined
    throw error
  }
}

/**
 * Uses the resource that the lock protects. The resource stores the greatest fencing token that it has seen, and
 * rejects smaller ones.
 */
async function use(rows: Rows, token: number): Promise<Answer> {
  const { value, version } = await rows.read('resource')
  if (value !== null && (value as number) > token) return fail('fenced')
  try {
    await rows.write('resource', token, { ifVersion: version })
    return ok(token)
  } catch (error) {
    if (error instanceof DureError && error.code === 'comparison-failed') return fail(error.code)
    throw error
  }
}
