import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import * as yaml from 'js-yaml'
import { afterAll, beforeAll, describe, expect, onTestFailed, test, vi } from 'vitest'
import { KafkaServer } from '../../../bench/contenders/kafka/kafka-server.ts'
import { ServerProcess } from '../../../bench/contenders/server-process.ts'
import { accountEvents, orderEvents } from '../../../examples/shop/common/contract.ts'
import { parseDatabases } from '../../../examples/shop/common/databases.ts'
import { jsonClient, type Method } from '../../../examples/shop/common/json-client.ts'
import { serviceNames } from '../../../examples/shop/common/service.ts'
import { openStore } from '../../../examples/shop/common/store.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { createDatabase } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { requireKafka } from '../../support/servers/require-kafka.ts'
import { isLong } from '../../support/size.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { waitingWith } from '../../support/waiting.ts'

interface Compose {
  readonly services: Record<string, { readonly command?: string }>
}

const EXAMPLES = join(import.meta.dirname, '../../../examples')
const { eventually } = waitingWith({ timeoutMs: 180_000, intervalMs: 250 })
/** Stands for the containers' names. It differs from the default where the system has more loopback addresses. */
const HOST = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1'

const load = (text: string) =>
  yaml.load(text, { schema: yaml.CORE_SCHEMA.withTags(yaml.mergeTag) }) as Compose
const compose = load(readFileSync(join(EXAMPLES, 'shop/compose.yaml'), 'utf8'))
const kafka = requireKafka()
const run = (program: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, [join(EXAMPLES, 'shop', program), ...args])

test('a wrong --database is refused without repeating its password', () => {
  expect(parseDatabases(['user', 'order=postgres://db/a?b=c'])).toEqual(
    new Map([
      ['user', undefined],
      ['order', 'postgres://db/a?b=c'],
    ]),
  )
  for (const value of ['postgres://app:secret@db/a?b=c', 'order=mysql://app:secret@db'])
    expect(() => parseDatabases([value])).toThrow(/^--database (?!.*secret)/)
})

describe.runIf(kafka && requirePostgres())('services with their own databases', { timeout: 600_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let directory: string
  let broker: string
  /** Only the payment database must stop, so the others share a server. */
  let others: PostgresServer
  let payment: PostgresServer

  beforeAll(async () => {
    directory = temporaryDirectory('shop-compose')
    others = cleanup.use(new PostgresServer())
    payment = cleanup.use(new PostgresServer())
    const [server] = await Promise.all([
      KafkaServer.start(kafka!, join(directory, 'kafka')),
      others.start(),
      payment.start(),
    ])
    cleanup.defer(() => server.stop())
    broker = `127.0.0.1:${server.port}`
  }, 600_000)
  afterAll(() => cleanup.disposeAsync(), 600_000)

  /** Runs a command of the Compose file, with local addresses in place of those of its containers. */
  function startContainer(name: string, port: number, urls: ReadonlyMap<string, string>): ServerProcess {
    const [, script, ...args] = compose.services[name]!.command!.replace(`--host ${name} `, `--host ${HOST} `)
      .replace(/--port \d+/, `--port ${port}`)
      .replace('kafka:9092', broker)
      .replaceAll(/postgres:\/\/shop@(\S+)\/shop/g, (_url, host: string) => urls.get(host)!)
      .split(' ')
    const logPath = join(directory, `${name}.log`)
    onTestFailed(() => console.error(`${name}:\n${readFileSync(logPath, 'utf8')}`))
    return new ServerProcess({ program: process.execPath, args: [join(EXAMPLES, script!), ...args], logPath })
  }

  test('the commands of the Compose file keep working without the payment database, and then catch up', async () => {
    const urls = new Map([
      ['registry-db', others.url],
      ['payment-db', payment.url],
    ])
    for (const name of Object.keys(compose.services))
      if (name.endsWith('-db') && !urls.has(name)) urls.set(name, await createDatabase(others.url))
    await using processes = new AsyncDisposableStack()
    const ports = await freePorts(5)
    for (const [i, name] of ['storefront', ...serviceNames].entries())
      processes.adopt(startContainer(name, ports[i]!, urls), (each) => each.stop(0))

    const api = jsonClient((path, init) => fetch(`http://${HOST}:${ports[0]}${path}`, init))
    /** Every request of the shop may be repeated. */
    const responseTo = (method: Method, path: string, body?: unknown) =>
      eventually(() => api(method, path, body))
    const lines = [{ sku: 'tea/green', count: 1 }]
    async function signUpAndOrder(customer: string) {
      await responseTo('PUT', `/customers/${customer}`, {
        name: customer,
        email: `${customer}@example.com`,
      }).toBeDefined()
      await responseTo('PUT', `/orders/of-${customer}`, { customer, lines, city: 'KR/Seoul' }).toMatchObject({
        total: 12,
      })
    }
    await signUpAndOrder('alice')
    await responseTo('GET', '/orders/of-alice').toMatchObject({ state: 'shipped' })

    await payment.kill()
    await signUpAndOrder('bob')
    await responseTo('GET', '/products?q=barley').toMatchObject({ products: [{ sku: 'tea/barley' }] })
    await responseTo('PUT', '/carts/bob', lines).toEqual(lines)
    await responseTo('PUT', '/reviews/r-1', { sku: 'tea/green', text: 'grassy' }).toBeDefined()
    await responseTo('GET', '/customers/bob/orders').toMatchObject([
      { state: 'open', progress: { step: 'charge' } },
    ])
    await Promise.all([
      responseTo('GET', '/reviews?q=grassy').toMatchObject([{ id: 'r-1' }]),
      responseTo('GET', '/demo/audit').toMatchObject({ verdict: 'unknown' }),
      responseTo('GET', '/demo/features').toMatchObject([
        ...Array(5).fill({ state: 'works' }),
        { feature: 'payments', state: 'fails' },
      ]),
    ])

    await payment.start()
    await responseTo('GET', '/orders/of-bob').toMatchObject({ state: 'shipped' })
    await responseTo('GET', '/wallets/bob').toEqual({ balance: 388 })
    await responseTo('GET', '/demo/audit').toMatchObject({
      verdict: 'balanced',
      money: { found: expect.toSatisfy((coins: number) => coins >= 24) },
    })
    await responseTo('GET', '/dashboards/order/v1/sagas').toMatchObject({
      items: expect.arrayContaining([expect.objectContaining({ name: 'shop-order' })]),
    })
    const flags = serviceNames.map((name) => `--database=${name}=${urls.get(`${name}-db`)}`)
    expect((await run('check.ts', others.url, ...flags)).stdout).toMatch(/^the books balance: [1-9]/)

    const registry = await others.open()
    processes.defer(() => registry.close())
    const keys = await Array.fromAsync(registry.range(prefixRange(new Uint8Array())), ({ key }) => text(key))
    expect(keys.filter((key) => key.includes('payment'))).not.toEqual([])
    expect(keys.filter((key) => /shop-|dure-reserve/.test(key))).toEqual([])
  })

  test('a service needs Kafka, and trims no topic, because it cannot see the consumer groups of the others', async () => {
    const connect = [await createDatabase(others.url)]
    await using registry = await openStore({ connect })
    await expect(openStore({ connect }, { registry })).rejects.toThrow('add --kafka')
    await using dure = await openStore({ connect, kafka: [broker] }, { registry })
    const topic = vi.spyOn(dure, 'topic')
    for (const events of [accountEvents, orderEvents]) events(dure)
    expect(topic.mock.calls.map(([, options]) => options?.keepMs)).toEqual([undefined, undefined])
  })

  test.runIf(isLong)('the tour passes when only the payment service has its own database', async () => {
    const { stdout } = await run(
      'main.ts',
      ...[
        '--postgres',
        await createDatabase(others.url),
        '--kafka',
        broker,
        '--signal=SIGTERM',
        '--language=en',
      ],
      `--database=payment=${await createDatabase(payment.url)}`,
    )
    expect(stdout).toContain('The books balance. 2 orders are shipped, and 2 are cancelled.')
  })
})
