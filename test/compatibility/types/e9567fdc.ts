// Lines that compile with 0.5.0, and mistakes that it rejects. `npm run check` compiles them with today's types; they never run.
import type {
  AddManyOptions,
  BatchHandler,
  Dure,
  Event,
  EventStore,
  Job,
  QueryOptions,
  QueueWorker,
  RemoteJob,
  Steps,
  WorkOptions,
} from 'dure'
import { expectTypeOf } from 'vitest'

interface Mail {
  readonly to: string
}

declare const dure: Dure
declare function use<Type>(value: Type): void

const mails = dure.queue<Mail, number>('mails')
const orders = dure.topic<Mail>('orders')
const data = { to: 'alice' }

// The members that 0.5.0 added need no check for undefined.
function describeJob(job: Job<Mail> | RemoteJob<Mail>): number {
  use<boolean>(job.name.startsWith('welcome') && job.isLastAttempt)
  return Date.now() - job.addedAtMs
}
use((event: Event<Mail>): boolean => event.isLastAttempt)
use((steps: Steps): Promise<boolean> => steps.patched('stock check'))
use((worker: QueueWorker) => worker.setConcurrency(8))
use<BatchHandler<Mail, void>>((jobs) => use<string[]>(jobs.map(({ name }) => name)))
use<WorkOptions<Mail>>({ onError: (_error, job) => (job.name.length > 1 ? 'retry' : 'skip') })
const worker = await mails.work(describeJob)
worker.setConcurrency(8)

// Where the type is inferred, it is exact.
await mails.work(
  (job) => {
    expectTypeOf(job.name).toEqualTypeOf<string>()
    expectTypeOf(job.isLastAttempt).toEqualTypeOf<boolean>()
    expectTypeOf(job.addedAtMs).toEqualTypeOf<number>()
    return describeJob(job)
  },
  { onError: (_error, job) => void expectTypeOf(job.name).toEqualTypeOf<string>() },
)
await mails.work(describeJob, {
  onError: (_error, job) => void expectTypeOf(job.name).toEqualTypeOf<string>(),
})
await mails.workMany((jobs) => void expectTypeOf(jobs[0]!.name).toEqualTypeOf<string>(), {
  size: 2,
  onError: (_error, job) => void expectTypeOf(job.name).toEqualTypeOf<string>(),
})
await orders.subscribe('billing', (event) => expectTypeOf(event.isLastAttempt).toEqualTypeOf<boolean>(), {
  onError: (_error, event) => void expectTypeOf(event.isLastAttempt).toEqualTypeOf<boolean>(),
})
use((store: EventStore<number, Mail>) =>
  store.subscribe('billing', (event) => expectTypeOf(event.isLastAttempt).toEqualTypeOf<boolean>()),
)
for (const job of await mails.remote.claim()) expectTypeOf(job.name).toEqualTypeOf<string>()
dure.saga('trip', (steps) => expectTypeOf(steps.patched('stock check')).toEqualTypeOf<Promise<boolean>>())
// @ts-expect-error: the result of this queue is a number.
await mails.work((job) => job.name)

// The options of `addMany` may be functions, whose parameter is inferred.
const many: AddManyOptions<Mail> = {
  name: (mail) => mail.to,
  delayMs: (mail) => mail.to.length,
  key: ({ to }) => to,
  idempotencyKey: (mail) => (mail.to === '' ? undefined : mail.to),
}
use<number | undefined>(typeof many.delayMs === 'function' ? many.delayMs(data) : many.delayMs)
await mails.addMany([data], many)
await mails.addMany([data], { priority: (mail) => mail.to.length })
// @ts-expect-error: a delay is a number.
use<AddManyOptions<Mail>>({ delayMs: 'soon' })
// @ts-expect-error: a key is a string.
use<AddManyOptions<Mail>>({ idempotencyKey: () => 1 })
// @ts-expect-error: a priority is a number.
await mails.addMany([data], { priority: (mail) => mail.to })

use<QueryOptions<Mail>>({ where: "to = 'alice'" })

// One handler for queues or topics with different data.
for (const queue of [dure.queue<Mail>('mails'), dure.queue<number>('scores')]) {
  await queue.work((job) => use<string>(job.id))
  await queue.workMany((jobs) => use<number>(jobs.length), { size: 2 })
}
for (const topic of [orders, dure.topic<number>('scores')])
  await topic.subscribe('audit', (event) => use<string>(event.id))
use((store: EventStore<number, Mail> | EventStore<number, string>) =>
  store.subscribe('audit', (event) => use<string>(event.id)),
)

// A wrapper that has the type of the method.
use<typeof mails.work>((handler, options) => mails.work(handler, { ...options, attempts: 2 }))
use<typeof mails.workMany>((...args) => mails.workMany(...args))
use<typeof orders.subscribe>((group, handler, options) => orders.subscribe(group, handler, options))
