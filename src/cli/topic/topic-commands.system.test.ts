import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { recordingLogger } from '../../blocks/core/testing/recording-logger.ts'
import { GroupRows } from '../../blocks/topic/group/storage/group-rows.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { positionToText } from '../../ports/event-log/position.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const run = (...args: readonly string[]) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], { store: () => new ReferenceStore(model) })

test('topics are listed and read, and the dead letters of a group are shown and replayed', async () => {
  expect((await run('topic', 'list')).stderr).toContain('there is no topic yet')
  const orders = new Dure(new ReferenceStore(model)).topic('orders', {
    key: (order: { readonly orderId: string }) => order.orderId,
  })
  await orders.publish({ orderId: 'o-17' })
  await orders.publish({ orderId: 'o-18' })
  expect((await run('topic', 'list')).stdout).toMatch(/^TOPIC .*\norders +2 +no consumers *\n$/)
  const payment = await orders.subscribe('payment', () => Promise.reject(new Error('no such card')), {
    onError: () => 'dead-letter',
  })
  await expect.poll(async () => (await orders.groups())[0]?.deadLetters).toBe(2)
  expect((await run('topic', 'list', 'orders')).stdout).toMatch(
    /^GROUP .*\npayment +.+ \(process \d+\) +16 of 16\n$/,
  )
  expect((await run('topic', 'list', 'order')).stderr).toContain('there is no topic called order')
  await payment[Symbol.asyncDispose]()
  expect((await run('topic', 'list')).stdout).toMatch(/\norders +2 +payment +0 +0 +0 +2\n$/)
  expect(JSON.parse((await run('topic', 'list', '--json')).stdout)).toMatchObject({
    name: 'orders',
    events: 2,
    groups: [{ name: 'payment', members: 0, events: 0, deadLetters: 2 }],
  })

  const { stdout } = await run('topic', 'asyncapi', 'orders', '--title', 'Shop')
  expect(JSON.parse(stdout)).toMatchObject({
    info: { title: 'Shop' },
    operations: { receive_orders_payment: { action: 'receive' } },
  })
  expect((await run('topic', 'asyncapi', 'order')).stderr).toContain('there is no topic called "order"')

  const read = await run('topic', 'read', 'orders', '--json', '--limit', '1')
  expect(JSON.parse(read.stdout)).toMatchObject({ key: 'o-17', cursor: '1', value: { orderId: 'o-17' } })
  expect((await run('topic', 'read', 'orders', '--from', '99')).stderr).toContain('beyond the end')
  expect((await run('topic', 'read', 'orders', '--from', '1')).stdout).toContain('o-18  {"orderId":"o-18"}')

  expect((await run('dead-letter', 'list', 'payment')).stdout).toMatch(/o-17 +1× .*no such card\n/)
  expect((await run('dead-letter', 'replay', 'payment', 'o-17')).stderr).toContain('1 replayed')
  expect((await run('topic', 'list')).stdout).toMatch(/\n.* payment +0 +1 +\S.* +1\n$/)
  expect((await run('topic', 'forget', 'orders', 'payment', '--yes')).stderr).toContain(
    'replay or discard them first',
  )
  expect((await run('dead-letter', 'discard', 'payment', 'o-18')).stderr).toContain('1 removed')
  const again: unknown[] = []
  const second = await orders.subscribe('payment', ({ data }) => void again.push(data))
  await expect.poll(() => again).toEqual([{ orderId: 'o-17' }])

  const forget = () => run('topic', 'forget', 'orders', 'payment', '--yes')
  expect((await forget()).stderr).toContain('stop the processes that subscribe to it first')
  await second[Symbol.asyncDispose]()
  expect((await forget()).stderr).toContain('removed the consumer group payment')
  expect((await forget()).code).toBe(1)
  expect((await run('topic', 'list')).stdout).toMatch(/\norders +2 +no consumers *\n$/)
})

test('the event that holds a key is shown, retried and dead-lettered', async () => {
  const dure = new Dure(new ReferenceStore(model), undefined, { logger: recordingLogger() })
  const mails = dure.topic<string>('mails', { key: () => 'alice' })
  const calls: string[] = []
  const send = ({ data }: { data: string }) =>
    calls.push(data) && data === 'bad' && Promise.reject(new Error('bounced'))
  await using _member = await mails.subscribe('sender', send, { backoffMs: 3_600_000 })
  for (const data of ['bad', 'good']) await mails.publish(data)
  await expect.poll(async () => (await mails.groups())[0]?.failing).toBe(1)
  expect((await run('topic', 'list')).stderr).toMatch(
    /held the key alice .*bounced.*dure topic failing mails sender/,
  )
  expect((await run('topic', 'failing', 'mails', 'sender')).stdout).toMatch(/alice +1× .* in .*bounced\n/)
  const { stdout } = await run('topic', 'failing', 'mails', 'sender', '--json')
  expect(JSON.parse(stdout)).toMatchObject({ key: 'alice', attempts: 1, error: 'bounced' })
  expect((await run('topic', 'failing', 'mails', 'other')).stderr).toContain('no consumer group other')
  expect((await run('topic', 'retry', 'mails', 'sender')).stderr).toContain('to retry 1 event')
  await expect.poll(() => calls).toEqual(['bad', 'bad'])
  expect((await run('topic', 'dead-letter', 'mails', 'sender', 'bob')).code).toBe(1)
  expect((await run('topic', 'dead-letter', 'mails', 'sender', 'alice')).code).toBe(0)
  await expect.poll(() => calls).toEqual(['bad', 'bad', 'good'])
  expect((await run('topic', 'failing', 'mails', 'sender')).stderr).toContain('no failing events')
})

test('events are removed permanently, as far as every group has handled them', async () => {
  const dure = new Dure(new ReferenceStore(model))
  const visits = dure.topic<string>('visits')
  for (const page of ['a', 'b', 'c']) await visits.publish(page)
  const trim = (...args: readonly string[]) => run('topic', 'trim', 'visits', '--yes', ...args)
  expect(await trim()).toMatchObject({ code: 64, stderr: expect.stringContaining('--older-than or --up-to') })
  expect((await trim('--older-than', '1h')).stderr).toBe('no event was removed\n')
  expect((await trim('--up-to', '1')).stderr).toBe('1 event removed\n')
  expect(await run('topic', 'read', 'visits', '--from', '0')).toMatchObject({
    stderr: expect.stringContaining('no longer retains the events at position 0'),
  })
  const ads = await visits.subscribe('ads', () => {})
  await expect.poll(async () => (await visits.groups())[0]?.events).toBe(0)
  await ads[Symbol.asyncDispose]()
  await visits.publish('d')
  await visits.publish('e')
  expect((await trim('--older-than', '0s')).stderr).toBe(
    '2 events removed\nads has not processed the last 2 events, which are retained for it\n',
  )
  await dure.close()
})

test('the topic of an event store is trimmed only with confirmation', async () => {
  const own = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const store = () => new ReferenceStore(own)
  await using dure = new Dure(store())
  const ledger = dure.eventStore('ledger', { initial: 0, evolve: () => 0 })
  for (const amount of [1, 2]) await ledger.decide('a', () => [amount])
  const trim = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'topic', 'trim', 'ledger', '--up-to', ...args], { store })
  expect(await trim('1')).toMatchObject({ code: 64 })
  expect(await trim('1', '--yes')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/1 event removed\n.*will lack/),
  })
  const totals = dure.projection('totals', { from: ledger, version: 1, allowTrimmed: true, handle() {} })
  await totals.run()
  await totals.upTo('2')
  expect(await trim('2')).toMatchObject({ code: 64, stderr: expect.stringContaining('event store ledger') })
  expect((await trim('2', '--yes')).stderr).toBe('1 event removed\n')
})

test('a topic is removed only with confirmation', async () => {
  await using dure = new Dure(new ReferenceStore(model))
  await dure.topic('scrap').publish(1)
  expect(await run('topic', 'remove', 'scrap')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('--yes'),
  })
  expect((await run('topic', 'list')).stdout).toContain('scrap')
  expect(await run('topic', 'remove', 'scrap', '--yes')).toMatchObject({
    code: 0,
    stderr: 'topic scrap was removed\n',
  })
  expect((await run('topic', 'list')).stdout).not.toContain('scrap')
  expect((await run('topic', 'remove', 'scrap', '--yes')).code).toBe(1)
})

test('projections are listed, with the version that readers see', async () => {
  const dure = new Dure(new ReferenceStore(model))
  expect((await run('projection', 'list')).stderr).toContain('there are no projections')
  const sales = dure.topic<string>('sales')
  const sold = dure.projection<string, boolean>('sold', {
    from: sales,
    version: 3,
    handle: ({ data }, view) => view.put(data, true),
  })
  const running = await sold.run()
  await sold.upTo((await sales.publish('tea')).cursor)
  await running[Symbol.asyncDispose]()
  await sales.publish('rice')
  expect((await run('projection', 'list')).stdout).toMatch(
    /^PROJECTION .*\nsold +3 +live +sales +1 +0 +store\n$/,
  )
  expect(JSON.parse((await run('projection', 'list', '--json')).stdout)).toEqual({
    name: 'sold',
    version: 3,
    isLive: true,
    state: 'live',
    isSql: false,
    topic: 'sales',
    processes: 0,
    behind: 1,
    oldestAtMs: expect.any(Number),
  })
  await dure.close()
})

test('a topic in Kafka is not shown as empty if --kafka is missing', async () => {
  const own = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const store = () => new ReferenceStore(own)
  await store().put(new GroupRows('orders', 'payment').position(0), utf8(positionToText([3, 4])))
  const topic = (...args: string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'topic', ...args], { store })
  const { stdout, stderr } = await topic('list')
  expect(stdout).toMatch(/\norders +in Kafka +payment +0 +in Kafka /)
  expect(stderr).toContain('pass --kafka')
  expect((await topic('read', 'orders')).stderr).toContain('pass --kafka')
})

test('a group is moved, but not in a dry run', async () => {
  const topic = new Dure(new ReferenceStore(model)).topic('moved')
  await topic.publish(1)
  await (await topic.subscribe('g', () => {}, { from: 'now' })).close()
  const move = (...args: string[]) => run('topic', 'move', 'moved', 'g', '--to', ...args)
  expect((await move('start', '--dry-run')).stderr).toContain(
    'g would continue at 0, with 1 event to handle instead of 0',
  )
  expect((await move('2020-01-01T00:00')).stderr).toContain('or a time such as')
  expect(JSON.parse((await move('2020-01-01T00:00Z', '--json')).stdout)).toMatchObject({
    lagBefore: 0,
    lagAfter: 1,
  })
  expect(await topic.groups()).toMatchObject([{ events: 1 }])
})
