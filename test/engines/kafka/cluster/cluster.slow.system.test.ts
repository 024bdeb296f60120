import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { KafkaOptions } from '../../../../src/engines/kafka/options.ts'
import { requireKafka } from '../../../support/servers/require-kafka.ts'
import {
  PASSWORD,
  type SecuredKafkaCluster,
  startSecuredKafkaCluster,
} from '../../../support/servers/secured-kafka-cluster.ts'
import { isLong } from '../../../support/size.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { all, call, kafkaClients, patiently } from '../clients.ts'

const found = isLong ? requireKafka() : undefined
const upTo = (count: number): number[] => [...Array(count).keys()]

describe.runIf(found)('three Kafka brokers with SASL and TLS', { timeout: 240_000 }, () => {
  let directory: string
  let cluster: SecuredKafkaCluster
  beforeAll(async () => {
    directory = temporaryDirectory('kafka')
    cluster = await startSecuredKafkaCluster(found!, directory)
  }, 240_000)
  afterAll(() => {
    cluster?.[Symbol.dispose]()
  })

  const sasl = { mechanism: 'PLAIN', username: 'app', password: PASSWORD } as const
  const connect = (options: Partial<KafkaOptions> = {}) =>
    kafkaClients({
      brokers: cluster.brokers,
      partitions: 6,
      replicas: 3,
      tls: { ca: cluster.ca },
      sasl,
      ...options,
    })

  test.each(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const)('%s authenticates', async (mechanism) => {
    await using kafka = await connect({ sasl: { ...sasl, mechanism } })
    const topic = kafka.dure.topic(mechanism)
    await topic.publish(1, call)
    await expect.poll(() => all(topic.read({ follow: false })), patiently).toMatchObject([{ data: 1 }])
  })

  test.each([
    [{ sasl: { ...sasl, password: 'wrong' } }, /authentication/i],
    [{ tls: {} }, /certificate/],
  ])('a failed connection names its cause: %j', async (options, cause) => {
    await using kafka = await connect(options)
    await expect(kafka.dure.topic('denied').publish(1, call)).rejects.toThrow(cause)
  })

  test('a user who may not read the configuration still publishes, with a warning', async () => {
    await using kafka = await connect()
    await kafka.create('guarded')
    // The protocol's numbers for a topic, a literal name, the operation Write, and the permission Allow.
    const write = { resourceType: 2, resourcePatternType: 3, operation: 4, permissionType: 3 } as const
    await kafka.admin.createAcls({
      creations: [{ ...write, resourceName: 'guarded', principal: 'User:app', host: '*' }],
    })
    let keepMs = 1e9
    const events = async () => {
      // Each new value is checked again, so that the test outlasts the propagation of the ACL.
      await kafka.dure.topic('guarded', { keepMs: ++keepMs }).publish(1, call)
      return kafka.logger.events()
    }
    await expect.poll(events, patiently).toContain('retention-unknown')
  })

  test('a refusal by one broker does not duplicate what the others accepted', async () => {
    await using kafka = await connect()
    await kafka.create('narrow', { 'max.message.bytes': '100000' }, 6)
    const topic = kafka.dure.topic<string>('narrow')
    await kafka.dure.transact((tx) => {
      for (const number of upTo(40)) tx.publish(topic, number === 20 ? 'x'.repeat(200_000) : `${number}`)
    })
    await expect.poll(() => all(topic.outboxDeadLetters()), patiently).toHaveLength(1)
    await expect.poll(() => all(topic.read({ follow: false })), patiently).toHaveLength(39)
  })

  test('a group continues across the gaps that compaction leaves', async () => {
    await using kafka = await connect()
    await kafka.create('table', {
      'cleanup.policy': 'compact',
      'segment.ms': '100',
      'min.cleanable.dirty.ratio': '0',
    })
    const topic = kafka.dure.topic<number>('table')
    const last = new Map<string, number>()
    const subscribe = () => topic.subscribe('group', ({ key, data }) => void last.set(key, data))
    await (await subscribe()).close()
    await kafka.send('table', ...upTo(50).map((number) => ({ key: `k${number % 2}`, value: `${number}` })))
    const retained = async () => {
      // The cleaner skips the active segment, and only a new record rolls it.
      await kafka.send('table', { key: 'roll', value: '0' })
      return (await all(topic.read({ follow: false }))).filter(({ key }) => key !== 'roll').length
    }
    await expect.poll(retained, { ...patiently, interval: 300 }).toBe(2)
    await using _group = await subscribe()
    await expect.poll(() => Object.fromEntries(last), patiently).toEqual({ k0: 48, k1: 49, roll: 0 })
    await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0 }])
  })

  test('no event is lost or duplicated when partitions are added and a broker is killed', async () => {
    await using kafka = await connect()
    const topic = kafka.dure.topic<number>('orders', { key: String })
    const handled: number[] = []
    await using _group = await topic.subscribe('group', ({ data }) => void handled.push(data))
    let count = 0
    const publishMore = async (): Promise<void> => {
      for (const _ of upTo(30)) {
        const number = count++
        await kafka.dure.transact((tx) => tx.publish(topic, number))
      }
    }
    const allHandled = () =>
      expect
        .poll(() => handled.toSorted((left, right) => left - right), { ...patiently, timeout: 120_000 })
        .toEqual(upTo(count))
    await publishMore()
    await allHandled()
    await kafka.admin.createPartitions({ topics: [{ name: 'orders', count: 9, assignments: null }] })
    const partitionOfNext = async () => {
      const { cursor } = await topic.publish(count, call)
      count++
      return Number(cursor.split(':')[0])
    }
    await expect.poll(partitionOfNext, patiently).toBeGreaterThanOrEqual(6)
    await publishMore()
    cluster.kill(1)
    await publishMore()
    await allHandled()
    await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0, deadLetters: 0 }])
    expect(await all(topic.outboxDeadLetters())).toEqual([])
  })
})
