import { expect, test } from 'vitest'
import * as z from 'zod'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { testDure } from '../../../src/entries/testing.ts'

const schema = z.object({ to: z.string(), price: z.number().transform((dollars) => dollars * 100) })
const bill = { to: 'ann', price: 4 }
const TWICE = 'would be transformed twice'

test.for(['topic', 'event store'])(
  'the replay of a dead letter of a %s applies a transform once',
  async (via) => {
    await using dure = await testDure({ logger: recordingLogger() })
    const topic = dure.topic('bills', { schema })
    const events =
      via === 'topic' ? undefined : dure.eventStore('bills', { schema, initial: 0, evolve: () => 0 })
    const source = events ?? topic
    const seen: unknown[] = []
    const handle = ({ data }: { data: typeof bill }): void => {
      if (data.to === 'ann') throw new Error('unknown customer')
      seen.push(data)
    }
    await source.subscribe('bank', handle, { attempts: 1 })
    await (events?.decide('a', () => [bill]) ?? topic.publish(bill))
    await dure.advance(5_000)
    const [letter] = await Array.fromAsync(source.deadLetters('bank'))
    await expect(letter!.replay({ data: { ...letter!.data, to: 'bob' } })).rejects.toThrow(TWICE)

    const [stored] = await Array.fromAsync(dure.topic<typeof bill>('bills').deadLetters('bank'))
    await stored!.replay({ data: { ...stored!.data, to: 'bob' } })
    await dure.advance(5_000)
    expect(seen).toEqual([{ to: 'bob', price: 400 }])
  },
)

test('a dead letter that the schema rejects is corrected as input', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const topic = dure.topic('bills', { schema })
  const seen: unknown[] = []
  await topic.subscribe('bank', ({ data }) => void seen.push(data), { attempts: 1 })
  await dure.topic('bills').publish({ price: 4 })
  await dure.advance(5_000)
  for await (const letter of topic.deadLetters('bank'))
    await letter.replay({ data: { ...letter.data, to: 'bob' } })
  await dure.advance(5_000)
  expect(seen).toEqual([{ to: 'bob', price: 400 }])
})

test('a stored schedule applies a transform once', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const when = { cron: '0 9 * * *' }
  const { schedules } = dure.queue('bills', { schema })
  await dure.queue('bills').schedules.put('a', when, bill)
  const { data } = (await schedules.get('a'))!
  expect(data.price).toBe(400)
  await expect(schedules.put('a', when, data)).rejects.toThrow(TWICE)
})

test('a cached value and the metadata of a blob cannot be transformed twice', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  await expect(dure.cache('bills', { schema, ttlMs: 1_000 }).set('a', bill)).rejects.toThrow(TWICE)
  const putting = dure.blobs('scans', { schema }).put('a', new Uint8Array(1), { metadata: bill })
  await expect(putting).rejects.toThrow(TWICE)
})
