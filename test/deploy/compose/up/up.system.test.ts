import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { hasPrerequisite } from '../../../support/prerequisite.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { ROOT } from '../build-context.ts'
import { buildImage, type Image } from '../image.ts'
import { LocalCompose, type Service } from '../local-compose.ts'
import { kafkaImage, mysqlImage } from '../server-images.ts'

const { COMPOSE_TOOLS = '', KAFKA_HOME = '' } = process.env
const canRun = hasPrerequisite({
  name: 'Compose, its servers and namespaces',
  isPresent:
    COMPOSE_TOOLS !== '' &&
    KAFKA_HOME !== '' &&
    process.getuid?.() === 0 &&
    spawnSync('bwrap', ['--unshare-net', '--bind', '/', '/', 'ip', 'link']).status === 0,
  remedy: 'run npm run test:long -- compose as root',
})
const SOON = { timeout: 300_000, interval: 1_000 }
const NODES = ['node1', 'node2', 'node3', 'node4', 'node5']
const SERVICES = ['order', 'user', 'catalogue', 'payment']
const MYSQL = ['mysql-primary', 'mysql-replica']

function servicesOf(...flags: readonly string[]): Record<string, Service> {
  const args = [...flags, 'config', '--format', 'json']
  return JSON.parse(execFileSync(join(COMPOSE_TOOLS, 'docker-compose'), args, { cwd: ROOT }).toString())
    .services
}

/** The words of the command in the course that matches `pattern`. */
const documented = (pattern: RegExp): string[] =>
  pattern.exec(readFileSync(join(ROOT, 'docs/learn/systems.md'), 'utf8'))![0].split(' ')

// Each test continues with the containers and volumes that the previous one left.
describe.runIf(canRun)('compose.yaml, in namespaces', { timeout: 1_800_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  const images = new Map<string | undefined, Image>()
  let directory: string
  let compose: LocalCompose

  beforeAll(() => {
    directory = temporaryDirectory('compose')
    images.set('mysql:8.4', mysqlImage(directory, COMPOSE_TOOLS))
    images.set('apache/kafka:4.4.0', kafkaImage(directory, KAFKA_HOME))
    compose = new LocalCompose(directory, servicesOf('--profile', '*'), ({ image }) => images.get(image)!)
    cleanup.defer(() => compose.close())
  })
  beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(compose.logs())))
  afterAll(() => cleanup.disposeAsync(), 600_000)

  const curl = (url: string, ...flags: readonly string[]) =>
    compose.onHost('curl', '--silent', '--show-error', '--fail', '--location', ...flags, url)

  /** Every request of the shop may be repeated. A request with a body is a PUT. */
  function shop(path: string, body?: unknown) {
    const flags = body === undefined ? [] : ['--request', 'PUT', '--json', JSON.stringify(body)]
    return expect.poll(async () => JSON.parse(await curl(`http://127.0.0.1:8100${path}`, ...flags)), SOON)
  }

  async function order(customer: string): Promise<void> {
    await shop(`/customers/${customer}`, { name: customer, email: `${customer}@example.com` }).toBeDefined()
    const lines = [{ sku: 'tea/green', count: 1 }]
    await shop(`/orders/of-${customer}`, { customer, lines, city: 'KR/Seoul' }).toMatchObject({ total: 12 })
  }
  const shipped = (customer: string) => shop(`/orders/of-${customer}`).toMatchObject({ state: 'shipped' })

  async function stopShop(): Promise<void> {
    for (const name of ['storefront', ...SERVICES, ...NODES]) expect(await compose.stop(name), name).toBe(0)
  }

  test('each profile adds only its own services', () => {
    const namesOf = (...flags: string[]) => Object.keys(servicesOf(...flags)).sort()
    const always = [...NODES, ...SERVICES, 'storefront']
    expect(namesOf()).toEqual(always.toSorted())
    expect(namesOf('--profile', 'kafka')).toEqual([...always, 'kafka'].sort())
    expect(namesOf('--profile', 'mysql')).toEqual([...always, ...MYSQL].sort())
  })

  test('the first start builds the image, prints addresses that work, and ships an order', async () => {
    const { context, dockerfile } = servicesOf().storefront!.build!
    images.set(undefined, await buildImage(join(context, dockerfile), directory))
    await compose.up('storefront')
    await expect.poll(() => compose.logOf('storefront'), SOON).toMatch(/dashboard +http/)
    const printed = (name: string) => new RegExp(`${name} +(http\\S+)`).exec(compose.logOf('storefront'))![1]!
    expect(await curl(printed('shop'))).toContain('<title>Dure tea shop')
    expect(await curl(`${printed('shop')}/page.js`)).toContain('/demo/audit')
    expect(await curl(printed('dashboard'))).toMatch(/<title>.*Dure/)
    await order('alice')
    await shipped('alice')
  })

  test('an order ships without two nodes, once the killed payment service is back', async () => {
    await Promise.all([compose.stop('node1'), compose.stop('node5', 'SIGKILL')])
    await order('bob')
    await shipped('bob')
    await compose.stop('payment', 'SIGKILL')
    await order('carol')
    await compose.up('payment')
    await shipped('carol')
    const status = await compose.exec('node2', 'npx', 'dure', 'status', '--connect', 'node2:7001')
    expect(status).toContain('leader')
  })

  test('a later start keeps the orders', async () => {
    await stopShop()
    await compose.up('storefront')
    await shipped('alice')
    await order('dave')
    await shipped('dave')
    await shop('/demo/audit').toMatchObject({ verdict: 'balanced' })
  })

  test('a node that has lost its volume is refused, and the shop starts without it', async () => {
    await stopShop()
    compose.removeVolume('node3')
    await compose.up('storefront')
    expect(compose.logOf('node3')).toContain('its log and its vote are lost')
    await order('erin')
    await shipped('erin')
    for (const name of ['storefront', ...SERVICES, ...NODES]) await compose.stop(name)
  })

  test('the SQL example runs on the MySQL servers, at their first start and at a later one', async () => {
    for (const _start of ['first', 'later']) {
      await compose.up(...MYSQL)
      const output = await compose.onHost(...documented(/^npm run example:sql -- mysql.*/m), '--language=en')
      expect(output).toMatch(/3307.*replica/)
      const write = [
        'mysql',
        '--host=127.0.0.1',
        '-uapp',
        '-papp',
        '--execute=create database dure_example_x',
      ]
      await expect(compose.exec('mysql-replica', ...write)).rejects.toThrow('--read-only')
      for (const name of MYSQL) expect(await compose.stop(name)).toBe(0)
    }
  })

  test('a shop on the host keeps its events in the broker', async () => {
    await compose.up('kafka')
    const output = await compose.onHost(...documented(/^npm run example:shop -- --kafka.*/m), '--language=en')
    expect(output).toContain('The books balance')
  })
})
