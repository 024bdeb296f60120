// Lines that compile with 0.7.0, and mistakes that it rejects. `npm run check` compiles them with today's types; they never run.
import type { Dure, RetrySagaOptions, RetrySagasOptions, SagaWorkOptions, WorkOptions } from 'dure'
import { type JoinableDatabase, mysql } from 'dure/databases'
import type { MoveOptions, StoreStatus, Stores } from 'dure/engines/postgres'
import { expectTypeOf } from 'vitest'

declare const dure: Dure
declare const stores: Stores<unknown>
declare function use<Type>(value: Type): void

const videos = dure.queue<string, number>('videos')
await videos.work(({ data }) => data.length, { ifDisconnected: 'continue' })
await videos.workMany((jobs) => Promise.allSettled(jobs.map(({ data }) => data.length)), {
  size: 10,
  ifDisconnected: 'abort',
})
use<WorkOptions<string>>({ ifDisconnected: undefined })
use<SagaWorkOptions>({ ifDisconnected: 'continue' })
// @ts-expect-error: an event's handler always aborts with the lease.
await dure.topic<string>('orders').subscribe('billing', () => {}, { ifDisconnected: 'continue' })

use<RetrySagaOptions[]>([{ from: 'hold', keepMessages: true }, { keepMessages: undefined }])
use<RetrySagasOptions>({ state: 'stuck', from: 'hold', keepMessages: true })

use<MoveOptions>({ keepSource: true })
await stores.rebalance({ without: ['a'], keepSource: true })
for (const { store, server } of await stores.prune()) use<[number, string]>([store, server])
use((status: StoreStatus): (string | undefined)[] => status.keptCopies?.map(({ sealedAt }) => sealedAt) ?? [])
// A program may handle every state of a store.
declare const labels: Record<'open' | 'moving' | 'unavailable', string>
use((status: StoreStatus): string => labels[status.state])

expectTypeOf(mysql('mysql://app@127.0.0.1/bank')).toEqualTypeOf<JoinableDatabase>()
dure.databases({ kind: 'mysql', shards: { a: 'mysql://app@127.0.0.1/shop' }, pool: { dateStrings: true } })
