import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { askEtcd } from './gateway.ts'

/** A process that acquires a lock and works until it learns that it has lost the lock. See `etcd-lock.ts`. */
const { values } = parseArgs({
  options: {
    endpoint: { type: 'string', default: '' },
    resource: { type: 'string', default: '' },
    client: { type: 'string', default: 'etcd-lock' },
    lock: { type: 'string', default: '' },
    fence: { type: 'boolean', default: false },
    'ttl-s': { type: 'string', default: '2' },
  },
})
const { endpoint, resource, lock } = values
const ttlSeconds = Number(values['ttl-s'])
const WORK_MS = 50

interface Hold {
  readonly token: number
  /** As far as the holder knows. */
  isHeld(): boolean
}

const hold = values.client === 'dure-lease' ? await holdByLease() : await holdByLock()
const holder = String(process.pid)
await post('acquired', { holder, token: String(hold.token) })
while (hold.isHeld()) {
  // The holder checks the lock, prepares a write, and writes. A pause after the check goes unnoticed.
  await sleep(WORK_MS)
  const status = await post('use', { holder, ...(values.fence && { token: String(hold.token) }) })
  // The resource rejected the fencing token, so a newer holder has the lock.
  if (status === 412) break
}
process.exit(0)

async function post(path: string, query: Record<string, string>): Promise<number> {
  const words = new URLSearchParams(query)
  return (await fetch(`http://${resource}/${path}?${words}`, { method: 'POST' })).status
}

/** etcd's own lock: the `Lock` API under a renewed lease, as etcd's clients use it. */
async function holdByLock(): Promise<Hold> {
  const { ID } = await askEtcd<{ ID: string }>(endpoint, '/v3/lease/grant', { TTL: ttlSeconds })
  let isAlive = true
  const keepAlive = async (): Promise<void> => {
    while (isAlive) {
      const { result } = await askEtcd<{ result: { TTL?: string } }>(endpoint, '/v3/lease/keepalive', { ID })
      // A response without a TTL means that the lease has expired.
      isAlive = result.TTL !== undefined
      await sleep((ttlSeconds * 1_000) / 3)
    }
  }
  keepAlive().catch((error: unknown) => console.error(error))
  const name = Buffer.from(lock).toString('base64')
  // The revision of the lock request increases with every holder, so it serves as a fencing token.
  const { header, key } = await askEtcd<{ header: { revision: string }; key: string }>(
    endpoint,
    '/v3/lock/lock',
    {
      name,
      lease: ID,
    },
  )
  const { kvs } = await askEtcd<{ kvs: { create_revision: string }[] }>(endpoint, '/v3/kv/range', { key })
  return { token: Number(kvs[0]?.create_revision ?? header.revision), isHeld: () => isAlive }
}

/** A Dure lease. Its signal reports that the lease may have expired, even immediately after a pause. */
async function holdByLease(): Promise<Hold> {
  // Loaded here, so that a holder of etcd's own lock runs no code of Dure, and starts quickly.
  const { absent, DureError } = await import('dure')
  const { etcd } = await import('dure/engines/etcd')
  const store = await etcd({ endpoints: [endpoint] }).open()
  for (;;) {
    const lease = await store.lease({ ttlMs: ttlSeconds * 1_000 })
    try {
      await store.put(Buffer.from(lock), Buffer.from(lease.id), { ifVersion: absent, lease })
      return { token: lease.token, isHeld: () => !lease.signal.aborted }
    } catch (error) {
      if (!(error instanceof DureError) || error.code !== 'comparison-failed') throw error
      await lease.release()
      await sleep(100)
    }
  }
}
