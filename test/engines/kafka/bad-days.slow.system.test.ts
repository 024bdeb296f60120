import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { KafkaServer } from '../../../bench/contenders/kafka/kafka-server.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { kafka } from '../../../src/entries/kafka.ts'
import { testCluster } from '../../../src/entries/testing.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { requireKafka } from '../../support/servers/require-kafka.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const found = requireKafka()
const member = fileURLToPath(new URL('./member-process.ts', import.meta.url))
const patiently = { timeout: 90_000, interval: 200 }
const call = { timeoutMs: 60_000 }
const upTo = (count: number): number[] => [...Array(count).keys()]
const sorted = (numbers: Iterable<number>): number[] => [...numbers].sort((left, right) => left - right)

describe.runIf(found)('Kafka is killed and restarts on another port', { timeout: 240_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let directory: string
  let server: KafkaServer
  let ports: readonly number[]
  let node: string
  beforeAll(async () => {
    directory = temporaryDirectory('kafka')
    node = cleanup.use(await testCluster({ nodes: 1 })).addresses[0]!
    ports = await freePorts(2)
    server = await KafkaServer.start(found!, directory, ports[0])
    cleanup.defer(() => server.stop())
  }, 120_000)
  afterAll(() => cleanup.disposeAsync(), 60_000)

  const broker = (): string => `127.0.0.1:${server.port}`
  const client = (brokers = [broker()]): Promise<Dure> =>
    open({ connect: [node], events: kafka({ brokers, partitions: 3 }) })

  async function filled(dure: Dure, name: string, count: number) {
    const topic = dure.topic<number>(name, { key: String })
    await Promise.all(upTo(count).map((number) => topic.publish(number, call)))
    return topic
  }

  /** Resolves when the member is inside its handler. */
  async function memberStruckBy(signal: NodeJS.Signals, topic: string) {
    const args = [member, node, broker(), topic, signal]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    cleanup.defer(() => void child.kill('SIGKILL'))
    const exited = once(child, 'exit')
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    if ((await lines.next()).done) throw new Error('the member ended before its first event')
    return { child, lines, exited }
  }

  test('publishers, consumer groups and the outbox continue, also after a lost tail', async ({ expect }) => {
    await using dure = await client(ports.map((port) => `127.0.0.1:${port}`))
    const orders = await filled(dure, 'orders', 10)
    const handled = new Set<number>()
    await using _group = await orders.subscribe('group', ({ data }) => void handled.add(data))
    await expect.poll(() => handled.size, patiently).toBe(10)

    const cut = dure.topic<number>('cut', { key: () => 'one' })
    const seen: number[] = []
    const consume = async (...numbers: number[]): Promise<void> => {
      for (const number of numbers) await cut.publish(number, call)
      await using _member = await cut.subscribe('group', ({ data }) => void seen.push(data))
      await expect.poll(() => seen.at(-1), patiently).toBe(numbers.at(-1))
    }
    await consume(0)
    const synced = globSync(join(directory, '**/cut-*/*.log')).map(
      (file) => [file, statSync(file).size] as const,
    )
    await consume(1, 2)

    for (const pid of server.pids) process.kill(pid, 'SIGKILL')
    await expect(orders.publish(10)).rejects.toMatchObject({ name: 'DureError' })
    await dure.transact((tx) => tx.publish(orders, 11))
    // As in a power failure.
    for (const [file, size] of synced) truncateSync(file, size)
    server = await KafkaServer.start(found!, directory, ports[1])
    await expect.poll(() => orders.publish(12), patiently).toHaveProperty('cursor')
    await expect.poll(() => sorted(handled).slice(-2), patiently).toEqual([11, 12])
    await consume(3, 4, 5)
    expect(seen).toEqual(upTo(6))
  })

  test.concurrent('no event is lost when a process is killed inside its handler', async ({ expect }) => {
    await using dure = await client()
    const topic = await filled(dure, 'killed', 100)
    await memberStruckBy('SIGKILL', topic.name)
    const handled: number[] = []
    await using _next = await topic.subscribe('group', ({ data }) => void handled.push(data))
    await expect.poll(() => sorted(handled), patiently).toEqual(upTo(100))
  })

  test.concurrent('a slow member drops the fetched events that another one takes over', async ({
    expect,
  }) => {
    await using slow = await client()
    await using quick = await client()
    const topic = await filled(slow, 'shared', 500)
    const [bySlow, byQuick]: [number[], number[]] = [[], []]
    await using _slow = await topic.subscribe('group', async ({ data }) => {
      bySlow.push(data)
      if (byQuick.length === 0) await pause(200)
    })
    await expect.poll(() => bySlow.length, patiently).toBeGreaterThan(0)
    await using _quick = await quick
      .topic<number>(topic.name)
      .subscribe('group', ({ data }) => void byQuick.push(data))
    await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0 }])
    expect(byQuick.length).toBeGreaterThan(0)
    expect(sorted([...bySlow, ...byQuick])).toEqual(upTo(500))
  })

  test.concurrent('a member that was paused confirms nothing and moves no position back', async ({
    expect,
  }) => {
    await using dure = await client()
    const topic = await filled(dure, 'paused', 100)
    const { child, lines, exited } = await memberStruckBy('SIGSTOP', topic.name)
    {
      await using _next = await topic.subscribe('group', () => {})
      await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0 }])
    }
    child.kill('SIGCONT')
    expect((await lines.next()).value ?? { exited: await exited }).toBe('lease-lost')
    await exited
    expect(await topic.groups()).toMatchObject([{ events: 0 }])
    expect((await dure.keyspace(topic.name).get('zombie')).exists).toBe(false)
  })

  test.concurrent('added partitions are read from their start, also by a group that was away', async ({
    expect,
  }) => {
    const { Admin } = await import('@platformatic/kafka')
    const admin = new Admin({ clientId: 'test', bootstrapBrokers: [broker()] })
    cleanup.defer(() => admin.close())
    await using dure = await client()
    const topic = await filled(dure, 'growing', 10)
    const [byRunning, byAway] = [new Set<number>(), new Set<number>()]
    const joinAway = () => topic.subscribe('away', ({ data }) => void byAway.add(data))
    await (await joinAway())[Symbol.asyncDispose]()
    await using _running = await topic.subscribe('running', ({ data }) => void byRunning.add(data))
    await admin.createPartitions({ topics: [{ name: topic.name, count: 6, assignments: null }] })
    let count = 10
    const partitionOfNext = async () => Number((await topic.publish(count++, call)).cursor.split(':')[0])
    for (const added of [3, 4, 5])
      await expect.poll(partitionOfNext, { ...patiently, interval: 50 }).toBe(added)
    await expect.poll(() => sorted(byRunning), patiently).toEqual(upTo(count))
    // Events that a consumer group has not handled must be retained.
    await topic.trim({ olderThanMs: 0 })
    await using _back = await joinAway()
    await expect.poll(() => sorted(byAway), patiently).toEqual(upTo(count))
  })

  test.concurrent('the open transaction of a producer that restarted is never read', async ({ expect }) => {
    const { Producer } = await import('@platformatic/kafka')
    await using dure = await client()
    const topic = await filled(dure, 'transactional', 1)
    const sendInTransaction = async (number: number) => {
      const producer = new Producer({
        clientId: 'test',
        bootstrapBrokers: [broker()],
        idempotent: true,
        transactionalId: 'other',
        retries: 30,
        timeout: 60_000,
        // Without these, the client is rejected as fenced when it restarts.
        producerId: -1n,
        producerEpoch: -1,
      })
      cleanup.defer(() => producer.close())
      const transaction = await producer.beginTransaction()
      await transaction.send({
        messages: [{ topic: topic.name, partition: 0, value: Buffer.from(`${number}`) }],
      })
      return transaction
    }
    const handled: number[] = []
    await using _group = await topic.subscribe('group', ({ data }) => void handled.push(data))
    const old = await sendInTransaction(1)
    await (await sendInTransaction(2)).commit()
    await expect(old.commit()).rejects.toThrow()
    await expect.poll(() => sorted(handled), patiently).toEqual([0, 2])
    // Transaction markers occupy offsets, but are not events.
    await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0 }])
  })
})
