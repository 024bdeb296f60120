// Lines that compile with 0.4.0. `npm run check` compiles them with today's types; they never run.
import type {
  AddManyOptions,
  BatchHandler,
  Closable,
  Dure,
  Event,
  Job,
  JobOptions,
  JobsOptions,
  Keyspace,
  KeyspaceOptions,
  QueryOptions,
  Queue,
  QueueOptions,
  RemoteJob,
  Saga,
  StandardSchema,
  Step,
  StepOptions,
  Steps,
  SubscribeOptions,
  Topic,
  Tx,
  WorkOptions,
} from 'dure'
import { vi } from 'vitest'
import { z } from 'zod'

interface Mail {
  readonly to: string
}

declare const dure: Dure
declare const steps: Steps
declare const step: Step
declare function use<Type>(value: Type): void

const mails = dure.queue<Mail>('mails')
const orders = dure.topic<Mail>('orders')
const trip = dure.saga('trip', async () => {})
const data = { to: 'alice' }
const claim = { attempt: 1, token: 1, signal: new AbortController().signal }

// Fakes of what handlers receive.
const job: Job<Mail> = {
  ...claim,
  id: '1',
  data,
  report: async () => {},
  snooze() {
    throw new Error('snoozed')
  },
}
const event: Event<Mail> = { ...claim, id: '1', key: 'k', data, cursor: '', publishedAtMs: 0 }
use<RemoteJob<Mail>>({ id: '1', token: 1, data, attempt: 1 })
use<Step>({ ...claim, key: 'k', undoKey: 'u' })
const fakeSteps: Steps = {
  id: '1',
  step: async (_name, run, options) => {
    await options?.undo?.(step)
    return run(step)
  },
  sleep: async () => {},
  sleepUntil: async () => {},
  receive: steps.receive,
  race: steps.race,
  jobs: steps.jobs,
  call: <Input, Result>(name: string, saga: Saga<Input, Result>, input: Input) =>
    steps.call(name, saga, input),
  continueAsNew: steps.continueAsNew,
}
use<Pick<Tx, 'add' | 'put'>>({
  put<Value>(_keyspace: Keyspace<Value>, _key: string, _value: Value) {},
  add<Data, Result>(_queue: Queue<Data, Result>, _data: Data) {},
})

// Handlers that are both registered and called with a fake.
const send = (each: Job<Mail>) => use<string>(each.data.to)
const sendAll: BatchHandler<Mail, void> = (jobs) => jobs.forEach(send)
const travel = (given: Steps) => given.sleep('pause', 1)
const workOptions: WorkOptions<Mail> = { onError: (_error, failed) => send(failed) }
const subscribeOptions: SubscribeOptions<Mail> = { onError: (_error, failed) => use<string>(failed.key) }
await mails.work(send, workOptions)
await mails.workMany(sendAll, { ...workOptions, size: 2 })
await orders.subscribe('billing', (each: Event<Mail>) => each.key, subscribeOptions)
dure.saga('travel', travel)
sendAll([job])
await travel(fakeSteps)
workOptions.onError?.(new Error('failed'), job)
subscribeOptions.onError?.(new Error('failed'), event)
vi.spyOn(mails, 'work').mock.calls[0]?.[0](job)
vi.spyOn(mails, 'workMany').mock.calls[0]?.[0]([job])
vi.spyOn(orders, 'subscribe').mock.calls[0]?.[1](event)

// Workers of different kinds in one variable.
const closable: Closable = { close: async () => {}, [Symbol.asyncDispose]: async () => {} }
const workers = [await mails.work(send), await mails.workMany(sendAll, { size: 2 })]
workers.push(await trip.work(), await orders.subscribe('billing', () => {}), closable)
vi.spyOn(mails, 'work').mockResolvedValue(closable)

// Fakes of a queue and a topic.
use<Pick<Queue<Mail>, 'work' | 'workMany'>>({
  work: async (handler: (each: Job<Mail>) => void | Promise<void>) => {
    handler(job)
    return closable
  },
  workMany: async (_handler: BatchHandler<Mail, void>) => closable,
})
use<Pick<Topic<Mail>, 'subscribe'>>({
  subscribe: (group: string, handler: (each: Event<Mail>) => unknown, options?: SubscribeOptions<Mail>) =>
    orders.subscribe(group, handler, options),
})

// A generic wrapper infers its types from the queue.
declare function logged<Data, Result>(handler: (each: Job<Data>) => Result): (each: Job<Data>) => Result
await mails.work(logged((each) => use<string>(each.data.to)))

// Options that a program reads.
const many: AddManyOptions<Mail> = { delayMs: 1, idempotencyKey: (mail) => mail.to }
use<number>(many.delayMs ?? 0)
use<string>(many.idempotencyKey?.(data) ?? '')
use<JobOptions>({ key: many.key, priority: many.priority, runAt: many.runAt, expiresInMs: many.expiresInMs })
use<Omit<AddManyOptions<Mail>, 'key'>>({ idempotencyKey: (mail) => mail.to })
use<Omit<QueryOptions<Mail>, 'after'>>({ where: (mail) => mail.to === 'alice' })
await mails.addMany([data], many)
await mails.addMany([data], { ...many, priority: 1 })

interface MailOptions extends AddManyOptions<Mail> {
  readonly isUrgent?: boolean
}
use((options: MailOptions) => mails.addMany([data], options))
use((options: QueueOptions<Mail>): StandardSchema<Mail> | undefined => options.schema)
use((options: KeyspaceOptions<Mail>): StandardSchema<Mail> | undefined => options.schema)
use((options: StepOptions) => steps.step('charge', () => 1, { undo: options.undo }))
use((options: Omit<JobsOptions, 'allSettled'>) => steps.jobs('send', mails, [data], options))

// Handles whose schema has another input than output, with the type arguments of 0.4.0.
const schema = z.object({ to: z.string().default('alice') })
const queues = [dure.queue('checked', { schema })]
queues.push(mails, dure.queue<Mail, void>('explicit', { schema }))
use<Queue<Mail>[]>(queues)
use<Topic<Mail>>(dure.topic('checked', { schema }))
use<Keyspace<Mail>>(dure.keyspace('checked', { schema }))
use<Saga<Mail, void>>(dure.saga('checked', async () => {}, { schema }))
await steps.jobs<Mail, void>('send', dure.queue('checked', { schema }), [data])
