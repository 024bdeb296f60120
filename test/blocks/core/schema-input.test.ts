import { expect, expectTypeOf, test } from 'vitest'
import * as z from 'zod'
import type { Cache, Keyspace, Queue, QueueOptions, Saga, Topic } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'

const schema = z.object({
  to: z.string(),
  tenant: z.string().toLowerCase().default('main'),
  cents: z.string().transform((euros) => 100 * Number(euros)),
})
/** A write that replaces a value needs a schema that reads back its output. */
const rewritable = schema.extend({ cents: z.union([z.number(), schema.shape.cents]) })
type Bill = z.output<typeof schema>

const input = { to: 'ann', cents: '2' }
const output: Bill = { to: 'ann', tenant: 'main', cents: 200 }

test('every way to add a job takes the input of the schema, and the handler gets its output', async () => {
  await using dure = await testDure()
  const bills = dure.queue('bills', { schema: rewritable })
  await bills.add(input)
  await bills.addMany([input], {
    idempotencyKey: (data) => {
      expectTypeOf(data.tenant).toEqualTypeOf<string | undefined>()
      return data.to
    },
  })
  await dure.transact((tx) => tx.add(bills, input))
  await bills.schedules.put('daily', { cron: '0 9 * * *' }, input)
  await bills.schedules.runNow('daily')
  const saga = dure.saga('bill', async (steps) => void (await steps.jobs('send', bills, [input])))
  const seen: Bill[] = []
  await using _jobs = await bills.work(({ data }) => {
    expectTypeOf(data).toEqualTypeOf<Bill>()
    seen.push(data)
  })
  await using _runs = await saga.work()
  await (await saga.start(null, { id: '1' })).result()
  expect(seen).toEqual(Array(5).fill(output))
  expect((await bills.schedules.get('daily'))?.data).toEqual(output)
  // @ts-expect-error: `to` is missing.
  await expect(bills.add({ cents: '2' })).rejects.toThrow('schema validation')
  // @ts-expect-error: `to` is not a string.
  await expect(dure.transact((tx) => tx.add(bills, { to: 7, cents: '2' }))).rejects.toThrow('validation')
})

test('every way to start a saga takes the input of the schema', async () => {
  await using dure = await testDure()
  const saga = dure.saga('bill', (_, bill) => bill, { schema })
  const parent = dure.saga('parent', (steps) => steps.call('bill', saga, input))
  await using _children = await saga.work()
  await using _parents = await parent.work()
  await dure.transact((tx) => tx.start(saga, input, { id: '1' }))
  const runs = [saga.get('1'), await saga.start(input, { id: '2' }), await parent.start(null, { id: '3' })]
  const results = await Promise.all(runs.map((run) => run.result()))
  expectTypeOf(results).toEqualTypeOf<Bill[]>()
  expect(results).toEqual([output, output, output])
  // @ts-expect-error: `to` is missing.
  await expect(saga.start({ cents: '2' }, { id: '4' })).rejects.toThrow('schema validation')
})

test('keyspaces, caches and blobs take the input of the schema, and return its output', async () => {
  await using dure = await testDure()
  const bills = dure.keyspace('bills', {
    schema: rewritable,
    indexes: { tenant: { by: ({ tenant }) => tenant } },
  })
  await bills.put('a', input)
  await bills.commit({ operations: [{ kind: 'put', key: 'b', value: input }] })
  const own = await dure.transact((tx) => {
    tx.put(bills, 'c', input)
    return tx.get(bills, 'c')
  })
  const cache = dure.cache('bills', { schema: rewritable, ttlMs: 60_000 })
  await cache.set('a', input)
  const values = [
    ...[own, ...(await bills.getMany(['a', 'b', 'c']))].map(({ value }) => value),
    await cache.get('a'),
    await dure.cache('computed', { schema, ttlMs: 60_000 }).getOrCompute('b', () => input),
    (await dure.blobs('bills', { schema: rewritable }).put('a', new Uint8Array(1), { metadata: input }))
      .metadata,
  ]
  expectTypeOf(values).toEqualTypeOf<(Bill | undefined)[]>()
  expect(values).toEqual(Array(7).fill(output))
  // @ts-expect-error: `to` is missing.
  await expect(bills.put('d', { cents: '2' })).rejects.toThrow('schema validation')
})

test('topics and event stores take the input of the schema, and deliver its output', async () => {
  await using dure = await testDure()
  const topic = dure.topic('bills', { schema, key: ({ tenant }) => tenant })
  await topic.publish(input)
  await dure.transact((tx) => tx.publish(topic, input))
  expectTypeOf(await dure.published(topic)).toEqualTypeOf<Bill[]>()
  expect(await dure.published(topic)).toEqual([output, output])
  const accounts = dure.eventStore('accounts', {
    schema,
    initial: [] as Bill[],
    evolve: (bills, bill) => [...bills, bill],
  })
  expect(await accounts.decide('ann', () => [input])).toEqual([output])
  // @ts-expect-error: `to` is missing.
  await expect(accounts.decide('ann', () => [{ cents: '2' }])).rejects.toThrow('schema validation')
})

test('a third type argument names the input, and an unknown input leaves writes checked', async () => {
  await using dure = await testDure()
  await dure.queue<Bill, string, z.input<typeof schema>>('bills', { schema }).add(input)
  const opaque: z.ZodType<Bill> = schema
  // @ts-expect-error: the schema's type does not name its input.
  await expect(dure.queue('bills', { schema: opaque }).add(7)).rejects.toThrow('schema validation')
})

test.for([
  ['a default', input, ({ tenant }: Bill) => tenant, 'main'],
  [
    'a transform',
    { ...input, tenant: 'ACME' },
    ({ tenant, cents }: Bill) => `${tenant}/${cents}`,
    'acme/200',
  ],
  [
    'a default that means no key',
    input,
    ({ tenant, to }: Bill) => (tenant === 'main' ? undefined : to),
    undefined,
  ],
  ['a stripped field', { ...input, zone: 'eu' }, (data: object) => (data as { zone: string }).zone, 'eu'],
  ['the input, if it rejects the output', input, ({ cents }: Bill) => cents as unknown as string, '2'],
] as const)('the key function of a queue or saga sees %s', async ([, data, key, expected]) => {
  await using dure = await testDure()
  const [queue, saga] = [dure.queue('bills', { schema, key }), dure.saga('bill', () => 1, { schema, key })]
  const reused: z.input<typeof schema> = { ...data }
  const writes = [queue.add(reused, { idempotencyKey: '1' }), saga.start(reused, { id: '1' })]
  Object.assign(reused, { tenant: 'changed', zone: 'changed', cents: '9' })
  await Promise.all(writes)
  const states = [await queue.get('1').state(), await saga.get('1').state()]
  expect(states.map((state) => state!.key)).toEqual([expected, expected])
})

test('a block whose schema only adds defaults may be annotated with its output alone', async () => {
  await using dure = await testDure()
  const schema = z.object({ to: z.string(), locale: z.string().default('en') })
  type Mail = z.output<typeof schema>
  const mail: Mail = { to: 'ann', locale: 'ko' }
  const options: QueueOptions<Mail> = { schema }
  const queues: Queue<Mail>[] = [dure.queue('mails', { schema }), dure.queue('mails', options)]
  const sent: Keyspace<Mail> = dure.keyspace('sent', { schema })
  const events: Topic<Mail> = dure.topic('events', { schema })
  const drafts: Cache<Mail> = dure.cache('drafts', { schema, ttlMs: 1_000 })
  const send: Saga<Mail, string> = dure.saga('send', (_, { locale }) => locale, { schema })
  await dure.transact((tx) => {
    for (const queue of queues) tx.add<Mail, void>(queue, mail)
    tx.put<Mail>(sent, 'ann', mail)
    tx.publish<Mail>(events, mail)
    tx.start<Mail, string>(send, mail, { id: 'ann' })
  })
  expect(await dure.enqueued(queues[0]!)).toEqual([mail, mail])
  expect(await drafts.getOrCompute('ann', () => mail)).toEqual(mail)
})
