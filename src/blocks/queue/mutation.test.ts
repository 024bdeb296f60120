import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { documents, schemas, scramble } from '../core/testing/mutation.ts'

const id = z.string().default(() => crypto.randomUUID())
const ways = fc.constantFrom('add', 'addMany', 'tx.add')

test('mutating the data, the options or the result of a job changes nothing', () =>
  fc.assert(
    fc.property(documents, schemas, ways, fc.boolean(), (document, schema, way, hasWorker) =>
      inVirtualTime(async ({ start, sleep }) => {
        const { dure } = start()
        const queue = dure.queue<unknown, unknown>('mails', { schema })
        const received: unknown[] = []
        const work = () =>
          queue.work((job) => {
            received.push({ id: job.id, data: structuredClone(job.data) })
            scramble(job.data)
            if (job.attempt === 1) throw new Error('once more')
            return structuredClone(document)
          })
        if (hasWorker) await work().then(() => sleep(10))
        const data = structuredClone(document)
        const options = { idempotencyKey: 'a' }
        const afterCall = <Value>(returned: Value): Value => {
          scramble(data)
          options.idempotencyKey = 'b'
          return returned
        }
        if (way === 'add') await afterCall(queue.add(data, options))
        else if (way === 'tx.add') await dure.transact((tx) => afterCall(tx.add(queue, data, options)))
        else await afterCall(queue.addMany([data], { idempotencyKey: () => options.idempotencyKey }))
        if (!hasWorker) await work()
        scramble(await queue.result('a'))
        expect(await queue.result('a')).toEqual(document)
        expect(received).toEqual(Array(2).fill({ id: 'a', data: document }))
      }),
    ),
    { numRuns: 40 },
  ))

test('one object that is reused for several jobs gives each its own data, with or without a free worker', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<{ to: string }, string>('mails')
    await using _worker = await queue.work((job) => job.data.to, { concurrency: 2 })
    await sleep(10)
    const mail = { to: '' }
    function* mails() {
      for (mail.to of ['dee', 'eve']) yield mail
    }
    const jobs = await Promise.all(['ann', 'bob', 'cy'].map((to) => queue.add(Object.assign(mail, { to }))))
    jobs.push(...(await queue.addMany(mails())))
    expect(await Promise.all(jobs.map((job) => job.result()))).toEqual(['ann', 'bob', 'cy', 'dee', 'eve'])
  }))

test.each([
  [
    z.object({
      cents: z.number().transform((n) => n * 100),
      id,
    }),
    { cents: 5 },
    { cents: 500 },
  ],
  [z.string().transform(Number), '5', 5],
  [z.array(z.object({ id, price: z.number().transform((n) => n * 100) })), [{ price: 1 }], [{ price: 100 }]],
  [
    z.object({ id, dollars: z.number() }).transform(({ id, dollars }) => ({ id, cents: dollars * 100 })),
    { dollars: 1 },
    { cents: 100 },
  ],
  [z.object({ a: z.string() }).transform(async ({ a }) => ({ b: a })), { a: 'x' }, { b: 'x' }],
])('the transform of a schema takes effect once (%#)', (schema, input, output) =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<unknown, unknown>('prices', { schema })
    const received: unknown[] = []
    await using _worker = await queue.work((job) => {
      if (received.push(job.data) === 1) throw new Error('once more')
    })
    await (await queue.add(input)).result()
    expect(received).toMatchObject([output, output])
    expect(received[1]).toEqual(received[0])
  }),
)
