// Lines that compile with 0.6.0, and mistakes that it rejects. `npm run check` compiles them with today's types; they never run.
import type {
  DeadLetter,
  DeliveredEvent,
  DeliveredJob,
  Dure,
  Job,
  JobHandler,
  JobState,
  Queue,
  RestartSagaOptions,
  SagaMessage,
  SagaSteps,
  Steps,
  WorkOptions,
} from 'dure'
import { type MoveProgress, openStores, type Store, type StoreMove, type Stores } from 'dure/engines/postgres'
import type { AdminStores } from 'dure/hono'
import type { PoolClient } from 'pg'
import { expectTypeOf } from 'vitest'

interface Mail {
  readonly to: string
}
interface Changes {
  add: number
  rename: string
}

declare const dure: Dure
declare function use<Type>(value: Type): void

const mails = dure.queue<Mail, number>('mails', { history: { count: 100 } })
const orders = dure.topic<Mail>('orders', { decode: async (bytes) => ({ to: String(bytes.length) }) })
const data = { to: 'alice' }

// A handler may declare the exact type of its argument.
const send: JobHandler<Mail, number> = (job) => job.name.length
await mails.work(send, { retryForMs: 60_000 })
await mails.work((job: DeliveredJob<Mail>) => job.addedAtMs)
await orders.subscribe('billing', (event: DeliveredEvent<Mail>) =>
  use<string | undefined>(event.headers?.tenant),
)
use((job: DeliveredJob<Mail>): Job<Mail> => job)
use<WorkOptions<Mail>>({ retryForMs: undefined })
// @ts-expect-error: a header is a string.
await orders.publish(data, { headers: { attempt: 1 } })

// A fake may omit the members that 0.5.0 and 0.6.0 added, and a reader needs no check for undefined.
declare const fakeJob: Omit<Job<Mail>, 'name' | 'isLastAttempt' | 'addedAtMs'>
use((handler: Parameters<typeof mails.work>[0]) => handler(fakeJob))
use((fake: Omit<Steps, 'patched' | 'messages' | 'report'>): Steps => fake)
use((fake: Omit<DeadLetter<Mail>, 'runs'>): DeadLetter<Mail> => fake)
use((state: JobState<Mail, number>, letter: DeadLetter<Mail>): number => state.runs + letter.runs)
use((steps: Steps): Promise<void> => steps.report('packing'))

// The name of a message determines the type of its value.
const cart = dure.saga('cart', async (steps: SagaSteps, owner: string) => {
  for await (const message of steps.messages<Changes>('changes', ['add', 'rename'])) {
    if (message.name === 'add') expectTypeOf(message.value).toEqualTypeOf<number>()
    else expectTypeOf(message.value).toEqualTypeOf<string>()
    await message.reply()
  }
  for await (const message of steps.messages('others', ['any'])) expectTypeOf(message.value).toBeUnknown()
  // @ts-expect-error: there is no such message.
  steps.messages<Changes>('changes', ['remove'])
  return owner
})
use<SagaMessage<Changes>>({ name: 'add', value: 1, number: 1, async reply() {} })
expectTypeOf(await cart.get('ann').ask<number>('add', 1)).toEqualTypeOf<number>()
use<RestartSagaOptions[]>([{ repeat: 'all' }, { repeat: ['credit'] }, {}])

// The blocks of a store have the type that `setup` returns.
const stores = await openStores({
  servers: {},
  count: 4,
  setup: async (client, { number }) => ({ mails: client.queue<Mail, number>('mails'), number }),
})
use<Queue<Mail, number>>(stores.on(7n).mails)
use<Stores<unknown>>(stores)
use<AdminStores>(stores)
expectTypeOf(await stores.each(async ({ number }) => number)).toEqualTypeOf<number[]>()
await stores.transaction('acme', (tx: PoolClient, blocks) => blocks.mails.add(data, { tx }))
use((tx: PoolClient): Store => ({ number: 0, schema: 'public', dure, transaction: async (work) => work(tx) }))
use<StoreMove>({ store: 0, from: 'a', to: 'b', rows: 1, copiedBytes: 1, pausedMs: 1 })
declare const labels: Record<
  'checking' | 'sealing' | 'copying' | 'verifying' | 'opening' | 'cleaning',
  string
>
await stores.rebalance({ onProgress: ({ step }: MoveProgress) => use<string>(labels[step]) })
