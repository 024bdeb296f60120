// Ways to type a block whose schema has an input that differs from its output.
import type { Cache, Keyspace, Queue, QueueOptions, Saga, StandardSchema, Topic } from 'dure'
import { testDure } from 'dure/testing'

interface Mail {
  to: string
  locale: string
}
type Draft = { to: string; locale?: string | undefined }

const schema = {
  '~standard': {
    version: 1 as const,
    vendor: 'example',
    validate: (value: unknown): { value: Mail } => {
      const { to, locale = 'en' } = value as Draft
      return { value: { to, locale } }
    },
    types: undefined as { input: Draft; output: Mail } | undefined,
  },
}
const mail: Mail = { to: 'ann', locale: 'ko' }

await using dure = await testDure()

const explicit = dure.queue<Mail, string>('mails', { schema, key: ({ locale }) => locale.toUpperCase() })
const options: QueueOptions<Mail> = { schema }
const outputOnly: StandardSchema<Mail> = schema
let inferred = dure.queue('mails', { schema })
const declared: Queue<Mail> = inferred
inferred = declared
const all: Queue<Mail>[] = [
  inferred,
  dure.queue('mails', options),
  dure.queue('mails', { schema: outputOnly }),
]

type DataOf<Block> = Block extends Queue<infer Data> ? Data : never
const data: DataOf<typeof inferred> = mail
async function addAndRead<Data>(queue: Queue<Data>, added: Data): Promise<Data[]> {
  await queue.addMany([added], { idempotencyKey: (each) => JSON.stringify(each) })
  return dure.enqueued(queue)
}
const queueFor = <Data>(of: StandardSchema<Data>): Queue<Data> => dure.queue('mails', { schema: of })

await explicit.add(data)
await inferred.addMany([mail], { idempotencyKey: ({ locale }) => locale.toUpperCase() })
await dure.transact((tx) => tx.add<Mail, void>(inferred, mail))
await addAndRead(queueFor(schema), mail)
console.log(all.length, (await addAndRead(inferred, mail)).map(({ locale }) => locale.toUpperCase()).join())

const sent: Keyspace<Mail> = dure.keyspace('sent', {
  schema,
  indexes: { locale: { by: ({ locale }) => locale } },
})
const events: Topic<Mail> = dure.topic('events', { schema })
const drafts: Cache<Mail> = dure.cache('drafts', { schema, ttlMs: 1_000 })
const send: Saga<Mail, string> = dure.saga('send', (_, { locale }) => locale, { schema })
const streams = dure.eventStore<number, Mail>('streams', { schema, initial: 0, evolve: (count) => count + 1 })
await dure.transact((tx) => {
  tx.put<Mail>(sent, 'ann', mail)
  tx.publish<Mail>(events, mail)
  tx.start<Mail, string>(send, mail, { id: 'ann' })
})
await using _worker = await send.work()
console.log(
  await send.get('ann').result(),
  (await drafts.getOrCompute('ann', () => mail)).locale,
  await streams.decide('ann', () => [mail]),
)

export async function mistakes(): Promise<void> {
  // @ts-expect-error: `to` is missing.
  await inferred.add({ locale: 'en' })
  // @ts-expect-error: a schema whose input is unknown is checked by its output.
  await dure.queue('mails', { schema: outputOnly }).add(7)
}
