import { expect, test } from 'vitest'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { addLatency } from '../core/testing/store-latency.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { type Inbox, KEYS_MAX, readInbox, withMessage } from './storage/inbox.ts'
import { DATA_BYTES_MAX, rowKey } from './storage/saga-rows.ts'

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)

const codeOf = (call: Promise<unknown>): Promise<unknown> => call.catch(({ code }) => code)

const wholeNumber: StandardSchema<number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) =>
      Number.isInteger(value) ? { value: value as number } : { issues: [{ message: 'not a whole number' }] },
  },
}

/** A run that replies to each number with how many it has had, and returns them all once it has `count`. */
async function startCollector(processes: Processes, count: number, hasWorker: boolean) {
  const open = () => {
    const { dure, store } = processes.start()
    const saga = dure.saga('collect', async (steps) => {
      const numbers: number[] = []
      const options = { schemas: { number: wholeNumber } }
      for await (const message of steps.messages<{ number: number }>('numbers', ['number'], options)) {
        await message.reply(numbers.push(message.value))
        if (numbers.length === count) break
      }
      return numbers
    })
    return { saga, store, latency: addLatency(store, processes) }
  }
  const { saga, store, latency } = open()
  const run = await saga.start(undefined, { id: 'a' })
  const work = () => open().saga.work()
  if (hasWorker) await work().then(() => processes.sleep(1_000))
  latency.writes = 0
  const inbox = async () => readInbox('collect', 'a', await store.get(rowKey('collect', 'in', 'a'))).inbox
  return { saga, run, latency, work, inbox }
}

test.each([300, 3_000])('%d concurrent sends are stored in order, by two commits', (count) =>
  inVirtualTime(async (processes) => {
    const { run, latency, inbox } = await startCollector(processes, count, false)
    await Promise.all(range(count).map((at) => run.send('number', at, { idempotencyKey: `${at}` })))
    expect(latency.writes).toBe(2)
    expect((await inbox()).messages.map(({ data }) => data)).toEqual(range(count))
  }),
)

test.each([0, 1])('a running saga receives 300 overlapping sends in order, %d ms apart', (gapMs) =>
  inVirtualTime(async (processes) => {
    const { run } = await startCollector(processes, 300, true)
    const sends: Promise<unknown>[] = []
    for (const at of range(300)) {
      sends.push(codeOf(run.send('number', at)))
      if (gapMs > 0) await processes.sleep(gapMs)
    }
    expect(new Set(await Promise.all(sends))).toEqual(new Set([undefined]))
    expect(await run.result()).toEqual(range(300))
  }),
)

test('each combined send has the result that it would have in turn', () =>
  inVirtualTime(async (processes) => {
    const { saga, run, inbox } = await startCollector(processes, 1, false)
    const large = 'x'.repeat(600_000)
    const results = await Promise.all(
      [
        run.send('first'),
        run.send('large', large, { idempotencyKey: 'a' }),
        run.send('repeat', large, { idempotencyKey: 'a' }),
        run.send('does not fit', large, { idempotencyKey: 'b' }),
        run.send('same key', 1, { idempotencyKey: 'b' }),
        run.send('not JSON', 1n),
        saga.get('missing').send('lost'),
        saga.get('missing').send('lost'),
        saga.get('a').send('last'),
      ].map(codeOf),
    )
    const sent = undefined
    expect(results).toEqual([sent, sent, sent, 'overloaded', sent, 'invalid', 'not-found', 'not-found', sent])
    expect((await inbox()).messages.map(({ name }) => name)).toEqual(['first', 'large', 'same key', 'last'])
  }))

test('each of 300 concurrent questions gets its own reply, or its own schema error', () =>
  inVirtualTime(async (processes) => {
    const { run } = await startCollector(processes, 1_000, true)
    const ask = (data: unknown, idempotencyKey: string) => codeOf(run.ask('number', data, { idempotencyKey }))
    const questions = range(300).map((at) => ask(at, `${at}`))
    const others = [ask('seven', 'text'), ask(7, '7'), ask(299, '299')]
    expect(await Promise.all(questions)).toEqual(range(300).map((at) => at + 1))
    expect(await Promise.all(others)).toEqual(['invalid', 8, 300])
  }))

test('a question is deduplicated even if the sends of its commit have displaced its key', () =>
  inVirtualTime(async (processes) => {
    const { run, inbox } = await startCollector(processes, 1, false)
    const ask = () => codeOf(run.ask('question', 1, { idempotencyKey: 'question', waitMs: 1_000 }))
    const send = (at: number) => run.send('number', at, { idempotencyKey: `${at}` })
    await Promise.all([send(-1), ask(), ...range(KEYS_MAX).map(send), ask()])
    expect((await inbox()).messages.filter(({ name }) => name === 'question')).toHaveLength(1)
  }))

test('a message of a committed transaction comes before later sends', () =>
  inVirtualTime(async (processes) => {
    const { dure } = processes.start()
    const run = await dure.saga('idle', async () => {}).start(undefined, { id: 'a' })
    await dure.transact((tx) => run.send('joined', 1, { tx }))
    await Promise.all([run.send('second'), run.send('third')])
    const { inbox } = readInbox('idle', 'a', await dure.store.get(rowKey('idle', 'in', 'a')))
    expect(inbox.messages.map(({ name }) => name)).toEqual(['joined', 'second', 'third'])
  }))

test('the limit of an inbox is exact after many appends', () => {
  let inbox: Inbox = { messages: [], keys: [] }
  for (const at of range(KEYS_MAX + 50))
    inbox = withMessage(inbox, { name: '차', data: at }, at % 30 === 1 ? undefined : `키 ${at}`, 'a')!
  const append = (length: number) =>
    withMessage(inbox, { name: 'last', data: 'x'.repeat(length) }, 'key', 'a')
  const roomBytes = DATA_BYTES_MAX - Buffer.byteLength(JSON.stringify(append(0)))
  expect(append(roomBytes)).toBeDefined()
  expect(() => append(roomBytes + 1)).toThrow('is full')
})
