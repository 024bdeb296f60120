import { spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { jsonClient } from '../../../../examples/shop/common/json-client.ts'
import { SimulatedCustomers } from '../../../../examples/shop/demo/simulated-customers.ts'
import { startShop } from '../../../../examples/shop/demo/start-shop.ts'
import { Orders } from '../../../../examples/shop/order/orders.ts'
import { testCluster } from '../../../../src/entries/testing.ts'
import { pause } from '../../../../src/proof/clusters/wait-for.ts'
import { hasPrerequisite } from '../../../support/prerequisite.ts'
import { requireKafka } from '../../../support/servers/require-kafka.ts'
import {
  PASSWORD,
  type SecuredKafkaCluster,
  startSecuredKafkaCluster,
} from '../../../support/servers/secured-kafka-cluster.ts'
import { isLong } from '../../../support/size.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { all, call, kafkaClients } from '../clients.ts'

const found = isLong ? requireKafka() : undefined
/** The system's Python, which sees Debian's packages. */
const PYTHON = '/usr/bin/python3'
const hasLibrdkafka =
  found !== undefined &&
  hasPrerequisite({
    name: 'librdkafka',
    isPresent: spawnSync(PYTHON, ['-c', 'import confluent_kafka']).status === 0,
    remedy: 'install python3-confluent-kafka',
    requiredBy: 'DURE_REQUIRE_ENGINES',
  })

const INTERVAL_MS = 20
const patiently = { timeout: 180_000, interval: 500 }
const upTo = (count: number): number[] => [...Array(count).keys()]

/** Starts `step` at a fixed rate. `stop` waits for the steps in flight, and returns their errors. */
function repeat(intervalMs: number, step: () => Promise<unknown>) {
  const errors: unknown[] = []
  const steps: Promise<unknown>[] = []
  const timer = setInterval(
    () => steps.push(step().catch((error: unknown) => errors.push(error))),
    intervalMs,
  )
  return {
    async stop(): Promise<unknown[]> {
      clearInterval(timer)
      await Promise.all(steps)
      return errors
    },
    [Symbol.dispose]: () => clearInterval(timer),
  }
}

describe.runIf(found)('a rolling restart of three Kafka brokers', { timeout: 900_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let directory: string
  let cluster: SecuredKafkaCluster
  let operator: Awaited<ReturnType<typeof kafkaClients>>
  beforeAll(async () => {
    directory = temporaryDirectory('kafka')
    cluster = cleanup.use(await startSecuredKafkaCluster(found!, directory))
    operator = cleanup.use(await kafkaClients({ brokers: cluster.plaintextBrokers }))
  }, 400_000)
  afterAll(() => cleanup.disposeAsync(), 60_000)

  /** Restarts a broker as an operator does: the next one may stop only when all replicas are in sync again. */
  async function restart(id: number, meanwhile?: () => Promise<void>): Promise<void> {
    await cluster.stop(id)
    await Promise.all([cluster.start(id), meanwhile?.()])
    const replicasInSync = async () => {
      const names = await operator.admin.listTopics()
      const { topics } = await operator.admin.metadata({ topics: names, forceUpdate: true })
      return [
        ...new Set([...topics.values()].flatMap(({ partitions }) => partitions.map(({ isr }) => isr.length))),
      ]
    }
    await expect.poll(replicasInSync, patiently).toEqual([3])
  }

  test.runIf(hasLibrdkafka)(
    'fails no publish, duplicates no event, and stalls at most twice as long as librdkafka',
    async () => {
      const { brokers, ca } = cluster
      await using kafka = await kafkaClients({
        brokers,
        tls: { ca },
        // Debian's librdkafka cannot authenticate to Kafka 4 with SCRAM.
        sasl: { mechanism: 'PLAIN', username: 'app', password: PASSWORD },
        replicas: 3,
      })
      for (const name of ['dure', 'librdkafka']) await kafka.create(name, {}, 12)
      const settings = JSON.stringify({
        'bootstrap.servers': brokers.join(),
        'security.protocol': 'SASL_SSL',
        'ssl.ca.location': join(directory, 'ca.pem'),
        'ssl.endpoint.identification.algorithm': 'none',
        'sasl.mechanism': 'PLAIN',
        'sasl.username': 'app',
        'sasl.password': PASSWORD,
      })
      const program = join(import.meta.dirname, 'librdkafka-publisher.py')
      const peer = spawn(PYTHON, [program, 'librdkafka', `${INTERVAL_MS}`, settings], {
        stdio: ['pipe', 'pipe', 'inherit'],
      })
      onTestFinished(() => void peer.kill('SIGKILL'))
      const lines = createInterface(peer.stdout)[Symbol.asyncIterator]()

      const topic = kafka.dure.topic<number>('dure', { key: String })
      const handled: number[] = []
      await using _group = await topic.subscribe('group', ({ data }) => void handled.push(data))
      let count = 0
      await Promise.all(upTo(50).map(() => topic.publish(count++, call)))
      expect((await lines.next()).value).toBe('ready')

      let longestMs = 0
      using direct = repeat(INTERVAL_MS, async () => {
        const startMs = performance.now()
        await topic.publish(count++, call)
        longestMs = Math.max(longestMs, Math.round(performance.now() - startMs))
      })
      using relayed = repeat(10 * INTERVAL_MS, () => {
        const numbers = upTo(4).map(() => count++)
        return kafka.dure.transact((tx) => {
          for (const number of numbers) tx.publish(topic, number)
        }, call)
      })
      for (const id of [1, 2, 3]) await restart(id)
      peer.stdin.end()
      const errors = (await Promise.all([direct.stop(), relayed.stop()])).flat()
      const librdkafka = JSON.parse((await lines.next()).value!) as { failed: number; longestMs: number }

      await expect.poll(() => new Set(handled).size, patiently).toBeGreaterThanOrEqual(count - errors.length)
      const stored = (await all(topic.read({ follow: false }))).map(({ data }) => data)
      const duplicates = stored.length - new Set(stored).size
      console.log(
        JSON.stringify({
          dure: { published: count, failed: errors.length, duplicates, longestMs },
          librdkafka,
        }),
      )
      expect({ errors, duplicates, stored: stored.length, handled: handled.length }).toEqual({
        errors: [],
        duplicates: 0,
        stored: count,
        handled: count,
      })
      expect(librdkafka.failed).toBe(0)
      expect(longestMs).toBeLessThanOrEqual(2 * librdkafka.longestMs)
    },
  )

  test('leaves the books of the shop balanced, while its services restart too', async () => {
    await using stack = new AsyncDisposableStack()
    const connect = stack.use(await testCluster({ nodes: 1 })).addresses
    const store = { connect, kafka: cluster.plaintextBrokers }
    const shop = await startShop(
      { store, port: 0, cluster: undefined, dashboardUrl: undefined, readOnly: true },
      stack,
    )
    const customers = new SimulatedCustomers(shop.api, jsonClient(shop.dure.service('user').fetch))
    const orders = new Orders(shop.dure)
    const shippedSince = async (sinceMs: number) =>
      (await all(orders.rows.list())).some(
        ({ value }) => value.state === 'shipped' && value.placedAtMs >= sinceMs,
      )

    using ordering = repeat(1_000, () => customers.takeTurn())
    await expect.poll(() => shippedSince(0), patiently).toBe(true)
    for (const id of [1, 2, 3]) {
      await restart(id, async () => {
        for (const service of shop.services.filter((_, i) => i % 3 === id - 1)) {
          await service.stop()
          await service.start()
          await pause(1_000)
        }
      })
    }
    const restartedAtMs = Date.now()
    await expect.poll(() => shippedSince(restartedAtMs), patiently).toBe(true)
    // Each service has one instance, so some customers find it down. The audit covers every acknowledged order.
    await ordering.stop()
    await expect.poll(() => orders.oldestOpen(Date.now()), patiently).toEqual([])
    await expect.poll(() => shop.audit(), patiently).toMatchObject({ verdict: 'balanced' })
  })
})
