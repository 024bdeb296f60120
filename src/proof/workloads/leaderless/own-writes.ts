import { text, utf8 } from '../../../foundation/bytes.ts'
import { OwnWrites } from '../../../ports/key-value/read-session.ts'
import { checkSessionGuarantees } from '../../verify/checks/session/check-session-guarantees.ts'
import { ok, versioned } from '../client.ts'
import { mix, repeat } from '../generator/combinators.ts'
import { inKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'

/** The number of keys in the workload. It exceeds the number of keys that a session token tracks individually. */
const KEYS = 20

/** A read-your-writes workload. Each client passes a session token from call to call, as services would. */
export const ownWritesLoad: Workload = {
  name: 'own-writes',
  description: 'session tokens on a keyspace that allows stale reads; every client reads its own writes',
  trustsDisks: true,
  plan({ prefix }) {
    let values = 0
    return {
      load: mix([
        repeat(({ random }) => ({ f: 'read', value: null, key: random.integer(1, KEYS) })),
        repeat(({ random }) => ({ f: 'write', value: values++, key: random.integer(1, KEYS) })),
      ]),
      atLeast: { read: 10, write: 10 },
      open({ store }) {
        let token: string | undefined
        return {
          async invoke({ f, value, key }, { timeoutMs }) {
            const stored = utf8(`${prefix}key/${key}`)
            const session = new OwnWrites([token])
            if (f === 'read') {
              const found = await store.get(stored, { consistency: 'read-your-writes', session, timeoutMs })
              return ok(versioned(found.exists ? Number(text(found.value)) : null, found.version))
            }
            const { version } = await store.put(stored, utf8(`${value}`), { session, timeoutMs })
            token = session.token
            return ok(versioned(value, version))
          },
        }
      },
      check: (history) =>
        checkSessionGuarantees(history, { guarantees: ['read-your-writes', 'monotonic-writes'] }),
    }
  },
}

export const ownWrites = inKeyspace(ownWritesLoad, {
  copy: 'quorum',
  copies: 3,
  write: 1,
  read: 1,
  conflicts: 'newest',
})
