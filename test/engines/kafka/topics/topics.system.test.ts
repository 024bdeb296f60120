import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { KafkaServer } from '../../../../bench/contenders/kafka/kafka-server.ts'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import type { Dure } from '../../../../src/entries/index.ts'
import { open } from '../../../../src/entries/index.ts'
import { kafka } from '../../../../src/entries/kafka.ts'
import { utf8 } from '../../../../src/foundation/bytes.ts'
import type { EventLog } from '../../../../src/ports/event-log/event-log.ts'
import { logCases } from '../../../../src/ports/event-log/testing/conformance-cases.ts'
import { around, aroundSuite } from '../../../support/block-suites/around-suite.ts'
import { requireKafka } from '../../../support/servers/require-kafka.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { describeBacklogs } from './backlogs.ts'
import { describeInteroperability } from './interoperability.ts'

const found = requireKafka()

describe.runIf(found !== undefined)('topics on a real Kafka', () => {
  const directory = temporaryDirectory('kafka')
  let server: KafkaServer
  let log: EventLog & AsyncDisposable
  const engine = () => kafka({ brokers: [`127.0.0.1:${server.port}`], partitions: 3 })
  beforeAll(async () => {
    server = await KafkaServer.start(found!, join(directory, 'kafka'))
    log = await engine().open()
  }, 90_000)
  afterAll(async () => {
    await log?.[Symbol.asyncDispose]()
    await server?.stop()
  })

  const cases = logCases.map((each, i) => [each.name, each, `topic-${i}`] as const)
  test.each(cases)('%s', { timeout: 60_000 }, (_, { run }, topic) => run(log, topic))

  // In a new process, because the client warns only once.
  test('a program prints no deprecation warning of the client', { timeout: 60_000 }, async () => {
    const program = `
      import { kafka } from '${new URL('../../../../src/entries/kafka.ts', import.meta.url)}'
      await using log = await kafka({ brokers: ['127.0.0.1:${server.port}'] }).open()
      await log.extent('quiet')`
    const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
    expect(stderr).not.toContain('DeprecationWarning')
  })

  describeBacklogs(() => server.port)

  describe('around', () => {
    let dure: Dure
    beforeAll(async () => {
      dure = await open({ directory: join(directory, 'around'), events: engine(), around })
    }, 60_000)
    afterAll(() => dure.close())
    aroundSuite(() => dure, ['event', 'projection'])
  })

  test('groups, transactions, event stores and projections work as in the store', {
    timeout: 120_000,
  }, async () => {
    const events = kafka({ brokers: [`127.0.0.1:${server.port}`], partitions: 3 })
    await using dure = await open({ directory: join(directory, 'data'), events })
    const orders = dure.topic<{ id: string; step: number }>('orders', { key: ({ id }) => id })
    const placed = dure.keyspace<number>('placed')
    const seen: string[] = []
    let failures = 2
    await using _group = await orders.subscribe(
      'mails',
      ({ data }) => {
        if (data.step === 1 && failures-- > 0) throw new Error('again')
        seen.push(`${data.id}:${data.step}`)
      },
      { concurrency: 4 },
    )
    for (const step of [1, 2, 3]) {
      await dure.transact((tx) => {
        tx.put(placed, 'o-1', step)
        tx.publish(orders, { id: 'o-1', step })
      })
      await orders.publish({ id: 'o-2', step })
    }
    const of = (id: string) => seen.filter((each) => each.startsWith(id))
    await expect.poll(() => of('o-1'), { timeout: 60_000 }).toEqual(['o-1:1', 'o-1:2', 'o-1:3'])
    await expect.poll(() => of('o-2'), { timeout: 60_000 }).toEqual(['o-2:1', 'o-2:2', 'o-2:3'])
    await expect.poll(async () => (await orders.groups())[0]?.events, { timeout: 60_000 }).toBe(0)

    const others = await open({ directory: join(directory, 'other'), events: engine() })
    await others.topic('orders').subscribe('others', () => {})
    await others.eventStore('notes', { initial: 0, evolve: () => 0 }).decide('n-1', () => ['a', 'b'])
    await others.close()
    const list = [
      '--directory',
      join(directory, 'other'),
      '--kafka',
      `127.0.0.1:${server.port}`,
      'topic',
      'list',
    ]
    expect((await runInProcess([...list, '--json'])).stdout).toMatch(
      /"notes","events":2.+"orders","events":6/s,
    )

    const carts = dure.eventStore('carts', {
      initial: 0,
      evolve: (items: number, event: { readonly count: number }) => items + event.count,
    })
    const sizes = dure.projection<{ readonly count: number }, number>('sizes', {
      from: carts,
      version: 1,
      handle: async ({ key, data }, view) => view.put(key, ((await view.get(key)).value ?? 0) + data.count),
    })
    await using _running = await sizes.run()
    for (const count of [2, 3]) await carts.decide('cart-9', () => [{ count }])
    await expect.poll(async () => (await sizes.get('cart-9')).value, { timeout: 60_000 }).toBe(5)
    // Event stores need a total order, so they stay in the store instead of Kafka.
    expect((await log.extent('carts')).end).toEqual([0, 0, 0])
    expect(await carts.remove('cart-9')).toBe(true)
    expect(await carts.trim({ upTo: '2' })).toBe(2)
  })

  const eventOf = (key: string, data = '1') => ({ id: key, key, timeMs: 0, data: utf8(data) })

  test("keys go to the partitions that Java's client chooses", async () => {
    // From BuiltInPartitioner.partitionForKey(key, 12) of Kafka 4.4.
    const expected = { a: 4, 'o-1': 6, 'o-2': 3, 'order-4711': 7, alice: 9, 서울: 0, 'customer/42': 7 }
    await using wide = await kafka({ brokers: [`127.0.0.1:${server.port}`], partitions: 12 }).open()
    const places = await wide.append(
      'wide',
      Object.keys(expected).map((key) => eventOf(key)),
    )
    expect(places.map(({ partition }) => partition)).toEqual(Object.values(expected))
  })

  test('events of one key that are too large together for a broker are published in order', async () => {
    const events = [400_000, 1_000_000, 900_000].map((size) => eventOf('서'.repeat(1_024), '1'.repeat(size)))
    expect((await log.append('large', events)).map(({ offset }) => offset)).toEqual([0, 1, 2])
  })

  test('the id, time and trace of an event travel in its headers', async () => {
    const told = { id: 'e-1', timeMs: 1_234, trace: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` }
    await log.append('traced', [{ ...eventOf('o-1'), ...told }])
    const read: unknown[] = []
    for await (const events of log.read('traced', { from: [], to: [1, 1, 1] })) read.push(...events)
    expect(read).toMatchObject([told])
  })

  describeInteroperability(() => `127.0.0.1:${server.port}`)
})
