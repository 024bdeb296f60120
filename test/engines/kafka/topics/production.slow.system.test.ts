import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import type { KafkaOptions } from '../../../../src/engines/kafka/options.ts'
import { pause } from '../../../../src/proof/clusters/wait-for.ts'
import { requireKafka } from '../../../support/servers/require-kafka.ts'
import {
  PASSWORD,
  type SecuredKafkaCluster,
  startSecuredKafkaCluster,
} from '../../../support/servers/secured-kafka-cluster.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { all, call, kafkaClients, patiently } from '../clients.ts'

const found = requireKafka()
const upTo = (count: number): number[] => [...Array(count).keys()]
const ascending = (left: number, right: number): number => left - right

describe.runIf(found)('two Kafka brokers with SASL, TLS and ACLs', { timeout: 180_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let directory: string
  let cluster: SecuredKafkaCluster
  /** The clients of a super user. */
  let operator: Awaited<ReturnType<typeof kafkaClients>>
  beforeAll(async () => {
    directory = temporaryDirectory('kafka')
    cluster = cleanup.use(await startSecuredKafkaCluster(found!, directory, 2))
    operator = cleanup.use(await kafkaClients({ brokers: cluster.plaintextBrokers }))
  }, 300_000)
  afterAll(() => cleanup.disposeAsync(), 60_000)

  const sasl = { mechanism: 'PLAIN', username: 'app', password: PASSWORD } as const
  const connect = (options?: Partial<KafkaOptions>) =>
    kafkaClients({ brokers: cluster.brokers, tls: { ca: cluster.ca }, sasl, partitions: 1, ...options })

  /** Creates a topic with one replica, and each partition on the given broker. */
  async function createOn(topic: string, ...brokers: number[]): Promise<void> {
    const assignments = brokers.map((broker, partition) => ({ partition, brokers: [broker] }))
    await operator.admin.createTopics({ topics: [topic], partitions: -1, replicas: -1, assignments })
  }

  async function allow(resourceName: string, user: string, operation: 'read' | 'describe'): Promise<void> {
    // The protocol's numbers for a topic, a literal name, and the permission Allow.
    const rule = {
      resourceType: 2,
      resourcePatternType: 3,
      permissionType: 3,
      host: '*',
      resourceName,
    } as const
    const creation = { ...rule, principal: `User:${user}`, operation: operation === 'read' ? 3 : 8 } as const
    await operator.admin.createAcls({ creations: [creation] })
  }

  test.concurrent('a leader change fails no publish and duplicates no event', async ({ expect }) => {
    const { alterPartitionReassignmentsV0 } = await import('@platformatic/kafka/apis')
    await createOn('moving', 1, 1)
    await using kafka = await connect()
    const topic = kafka.dure.topic<number>('moving', { key: String })
    const handled: number[] = []
    await using _group = await topic.subscribe('group', ({ data }) => void handled.push(data))
    let count = 0
    const publish = async (): Promise<void> => {
      const [direct, relayed] = [upTo(6).map(() => count++), upTo(6).map(() => count++)]
      await Promise.all([
        ...direct.map((number) => topic.publish(number, call)),
        kafka.dure.transact((tx) => {
          for (const number of relayed) tx.publish(topic, number)
        }, call),
      ])
      await pause(30)
    }
    await publish()
    const [connection] = (await operator.admin.connectToBrokers([1])).values()
    const moved = [{ name: 'moving', partitions: [{ partitionIndex: 0, replicas: [2] }] }]
    await alterPartitionReassignmentsV0.api.async(connection!, 30_000, true, moved)
    const leader = async () => {
      const { topics } = await operator.admin.metadata({ topics: ['moving'], forceUpdate: true })
      return topics.get('moving')!.partitions[0]!.leader
    }
    while ((await leader()) !== 2) await publish()
    for (const _ of upTo(5)) await publish()
    await expect.poll(() => handled.toSorted(ascending), patiently).toEqual(upTo(count))
    expect(await all(topic.read({ follow: false }))).toHaveLength(count)
  })

  test.concurrent('a forbidden topic is an error, and a later group skips its history', async ({
    expect,
  }) => {
    await operator.create('private')
    await operator.send('private', { value: '"old"' })
    await allow('private', 'other', 'read')
    await using kafka = await connect()
    const topic = kafka.dure.topic<string>('private')
    const failureOf = (promise: Promise<unknown>) =>
      promise.then(
        () => undefined,
        (error: unknown) => error,
      )
    const forbidden = { code: 'forbidden', outcome: 'failed', retryable: false }
    const read = () => failureOf(all(topic.read({ follow: false })))
    await expect
      .poll(read, patiently)
      .toMatchObject({ ...forbidden, message: expect.stringContaining('describe') })
    const handled: string[] = []
    const subscribe = () => topic.subscribe('group', ({ data }) => void handled.push(data), { from: 'now' })
    expect(await failureOf(subscribe())).toMatchObject(forbidden)

    await allow('private', 'app', 'describe')
    await expect
      .poll(read, patiently)
      .toMatchObject({ ...forbidden, message: expect.stringContaining('read private') })
    expect(await failureOf(topic.publish('denied', call))).toMatchObject(forbidden)

    await allow('private', 'app', 'read')
    await expect.poll(read, patiently).toBeUndefined()
    await using _group = await subscribe()
    await operator.send('private', { value: '"new"' })
    await expect.poll(() => handled, patiently).toEqual(['new'])
  })

  test.concurrent('a first broker that never responds is passed over', async ({ expect }) => {
    const sockets: Socket[] = []
    const silent = createServer((socket) => sockets.push(socket.on('error', () => {}))).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    cleanup.defer(() => {
      for (const socket of sockets) socket.destroy()
      silent.close()
    })
    const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`
    await using kafka = await kafkaClients({ brokers: [address, ...cluster.plaintextBrokers], partitions: 1 })
    const topic = kafka.dure.topic<number>('beside')
    for (const number of upTo(3)) {
      await topic.publish(number, call)
      expect(await all(topic.read({ follow: false }))).toHaveLength(number + 1)
    }
    expect(sockets.length).toBeGreaterThan(0)
  })

  test.concurrent('the command line authenticates, and never prints the password', async ({ expect }) => {
    await operator.create('listed')
    await operator.send('listed', { value: '"found"' })
    const store = await connect()
    await store.dure.close()
    cleanup.use(store)
    writeFileSync(join(directory, 'password'), `${PASSWORD}\n`)
    const args = [
      '--directory',
      store.directory,
      '--kafka',
      cluster.brokers.join(),
      'topic',
      'read',
      'listed',
    ]
    const env = { DURE_KAFKA_CA_FILE: join(directory, 'ca.pem'), DURE_KAFKA_USERNAME: 'app' }
    const right = await runInProcess(args, {
      env: { ...env, DURE_KAFKA_PASSWORD_FILE: join(directory, 'password') },
    })
    expect(right).toMatchObject({ code: 0, stdout: expect.stringContaining('found') })
    const wrong = await runInProcess([...args, '--json'], {
      env: { ...env, DURE_KAFKA_PASSWORD: 'mistyped' },
    })
    expect(wrong.stderr).toMatch(/"forbidden".+password/)
    expect(wrong.stdout + wrong.stderr).not.toContain('mistyped')
  })

  test.concurrent("handlers see another program's headers, and its 64-bit integers exactly", async ({
    expect,
  }) => {
    await operator.create('foreign')
    await operator.send('foreign', { value: '9007199254740993', headers: { type: 'paid' } })
    await using kafka = await connect()
    const topic = kafka.dure.topic('foreign')
    const seen: unknown[] = []
    await using _group = await topic.subscribe('group', ({ headers }) => void seen.push(headers))
    await expect.poll(() => seen, patiently).toEqual([{ type: 'paid' }])
    expect(await all(topic.read({ follow: false }))).toMatchObject([
      { data: '9007199254740993', headers: { type: 'paid' } },
    ])
  })

  // Last, because it stops a broker.
  test('a partition without a leader delays no other, and is reported', async ({ expect }) => {
    await createOn('halved', 2, 1)
    await using kafka = await connect()
    const keys = ['a', 'o-2']
    const topic = kafka.dure.topic<number>('halved', { key: (number) => keys[number % 2]! })
    const handled: number[] = []
    await using member = await topic.subscribe('group', ({ data }) => void handled.push(data))
    const { dure } = kafka
    const latest = dure.projection<number, number>('latest', {
      from: topic,
      version: 1,
      handle: ({ key, data }, view) => view.put(key, data),
    })
    const projected = async (key: string) => (await latest.get(key)).value
    const projecting = await latest.run()
    await topic.publish(0, call)
    await expect.poll(() => handled, patiently).toEqual([0])
    await expect.poll(() => projected('a'), patiently).toBe(0)
    await projecting.close()
    await cluster.stop(2)
    let isSettled = false
    const stuck = topic
      .publish(2, call)
      .catch((error: unknown) => error)
      .finally(() => (isSettled = true))
    await topic.publish(1, call)
    await expect.poll(() => handled, patiently).toEqual([0, 1])
    expect(isSettled).toBe(false)
    expect(await stuck).toMatchObject({ code: 'unavailable', message: expect.stringContaining('no leader') })
    const group = async () => (await dure.health()).workers.find(({ kind }) => kind === 'group')
    await expect
      .poll(group, patiently)
      .toMatchObject({ state: 'degraded', error: expect.stringContaining('no leader') })
    await topic.publish(3, call)
    await expect.poll(() => handled, patiently).toEqual([0, 1, 3])

    await member.close()
    await using _next = await topic.subscribe('group', ({ data }) => void handled.push(data))
    await using _projecting = await latest.run()
    for (const number of [4, 5, 6, 7]) await dure.transact((tx) => tx.publish(topic, number), call)
    await expect.poll(() => handled, patiently).toEqual([0, 1, 3, 5, 7])
    await expect.poll(() => projected('o-2'), patiently).toBe(7)
  })
})
