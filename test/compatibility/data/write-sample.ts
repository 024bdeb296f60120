import type { Cursor, Dure, KeyValueStore } from '../../../src/entries/index.ts'
import { describeChange, describeRows, PASSING } from './describe-rows.ts'

/** What the program wrote, and the values that it saved as strings. */
export interface Sample {
  /** Taken before the second half was written. */
  readonly cursor: string
  /** The first changes that a watch from `cursor` delivers. */
  readonly changes: readonly string[]
  readonly rows: readonly string[]
  /** A write that can be retried, with the version that it received. */
  readonly once: { readonly idempotencyKey: string; readonly version: number }
  readonly lease: { readonly id: string; readonly token: number }
}

const HOUR_MS = 3_600_000

/** The data that is flushed to the tables when the cluster is stopped halfway. */
export async function writeFirstHalf(dure: Dure): Promise<void> {
  const places = dure.keyspace('default')
  for (let i = 0; i < 40; i++) await places.put(`KR/${i % 30}`, { population: i * 1_000, name: '서울' })
  for (let i = 0; i < 5; i++) await places.delete(`KR/${i}`)
}

/** The last write is an entry that expires within a second. The process must be killed before it does. */
export async function writeSecondHalf(dure: Dure, lease: Sample['lease'] | undefined): Promise<Sample> {
  const { store } = dure
  const accounts = dure.keyspace<{ balance: number }>('accounts')
  const cursor: Cursor = await dure.cursor()
  const alice = await accounts.put('alice', { balance: 100 })
  await accounts.put('alice', { balance: 90 }, { ifVersion: alice.version })
  await accounts.commit({
    comparisons: [],
    operations: [
      { kind: 'put', key: 'bob', value: { balance: 10 } },
      { kind: 'put', key: 'carol', value: { balance: 5 }, ttlMs: HOUR_MS },
    ],
  })
  const once = { idempotencyKey: 'transfer-42' }
  const { version } = await accounts.put('dave', { balance: 1 }, once)
  const bytes = new TextEncoder().encode('blobs\0')
  await store.put(
    Uint8Array.of(...bytes, 0xff, 0, 1),
    Uint8Array.from({ length: 256 }, (_, i) => i),
  )
  await store.put(Uint8Array.of(...bytes, 1), new Uint8Array(70_000).fill(7))
  await store.put(Uint8Array.of(...bytes, 2), new Uint8Array())
  await accounts.delete('bob')
  const held = lease ?? (await takeLease(dure))
  const rows = await describeRows(store)
  await dure.keyspace(PASSING).put('soon', true, { ttlMs: 1_000 })
  const changes = await changesAfter(store, cursor)
  const { exists } = await dure.keyspace(PASSING).get('soon')
  if (!exists)
    throw new Error('the machine was too slow: the entry that should go later has gone; run it again')
  return { cursor, changes, rows, once: { ...once, version }, lease: held }
}

async function takeLease(dure: Dure): Promise<Sample['lease']> {
  const lease = await dure.lease({ ttlMs: HOUR_MS })
  await dure.keyspace('workers').put('node-7', 'here', { lease })
  return { id: lease.id, token: lease.token }
}

async function changesAfter(store: KeyValueStore, cursor: Cursor): Promise<string[]> {
  const changes: string[] = []
  for await (const change of store.watch({ from: new Uint8Array() }, { from: cursor })) {
    changes.push(describeChange(change))
    if (changes.at(-1)!.includes(`${PASSING}/`)) break
  }
  return changes
}
