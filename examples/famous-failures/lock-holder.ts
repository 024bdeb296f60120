import { parseArgs } from 'node:util'
import { etcd } from '../../src/engines/etcd/etcd.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { absent } from '../../src/ports/key-value/version.ts'
import { pause } from '../../src/proof/clusters/wait-for.ts'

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
  await pause(WORK_MS)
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
  const { ID } = await ask<{ ID: string }>('/v3/lease/grant', { TTL: ttlSeconds })
  let isAlive = true
  const keepAlive = async (): Promise<void> => {
    while (isAlive) {
      const { result } = await ask<{ result: { TTL?: string } }>('/v3/lease/keepalive', { ID })
      // A response without a TTL means that the lease has expired.
      isAlive = result.TTL !== undefined
      await pause((ttlSeconds * 1_000) / 3)
    }
  }
  keepAlive().catch((error: unknown) => console.error(error))
  const name = Buffer.from(lock).toString('base64')
  // The revision of the lock request increases with every holder, so it serves as a fencing token.
  const { header, key } = await ask<{ header: { revision: string }; key: string }>('/v3/lock/lock', {
    name,
    lease: ID,
  })
  const { kvs } = await ask<{ kvs: { create_revision: string }[] }>('/v3/kv/range', { key })
  return { token: Number(kvs[0]?.create_revision ?? header.revision), isHeld: () => isAlive }
}

/** A Dure lease. Its signal reports that the lease may have expired, even immediately after a pause. */
async function holdByLease(): Promise<Hold> {
  const store = await etcd({ endpoints: [endpoint] }).open()
  for (;;) {
    const lease = await store.lease({ ttlMs: ttlSeconds * 1_000 })
    try {
      await store.put(utf8(lock), utf8(lease.id), { ifVersion: absent, lease })
      return { token: lease.token, isHeld: () => !lease.signal.aborted }
    } catch (error) {
      if (!(error instanceof DureError) || error.code !== 'comparison-failed') throw error
      await lease.release()
      await pause(100)
    }
  }
}

async function ask<Answer>(path: string, body: unknown): Promise<Answer> {
  const response = await fetch(`http://${endpoint}${path}`, { method: 'POST', body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`)
  return (await response.json()) as Answer
}
