import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { open } from '../../src/app/open.ts'
import type { Keyspace } from '../../src/blocks/keyspace/keyspace.ts'
import type { QueryOptions } from '../../src/blocks/keyspace/query/query.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

export const SEARCHED_ROWS = { quick: 20_000, normal: 171_000, full: 171_000 } as const
const ROUNDS = { quick: 1, normal: 5, full: 15 } as const
const PARTITIONS = 4
const ROWS_PER_COMMIT = 125
const COMMITS_IN_FLIGHT = 8
const CALL = { timeoutMs: 60_000 }
const KINDS = ['green tea', 'coffee', 'cocoa', 'black tea', 'juice', 'water', 'cider']

interface Product {
  readonly name: string
  readonly price: number
  readonly createdAtMs: number
  readonly maker: { readonly name: string; readonly country: string }
  readonly tags: readonly string[]
}

/** The medians for one query. `nodesCpuMs` is undefined where the CPU time of other processes cannot be read. */
interface Cost {
  readonly receivedMB: number
  readonly clientCpuMs: number
  readonly nodesCpuMs: number | undefined
}

export type SearchFigures = Record<'nodes' | 'client' | 'worstOrder', Cost>

const CONDITION = 'price < 500 and name contains "tea"'
const QUERIES: Record<keyof SearchFigures, QueryOptions<Product> & { readonly title: string }> = {
  nodes: { title: 'a condition', where: CONDITION, sort: 'price' },
  client: {
    title: 'the same as a function',
    where: ({ price, name }) => price < 500 && name.toLowerCase().includes('tea'),
    sort: 'price',
  },
  // Each slice finds better rows than all earlier slices of its partition.
  worstOrder: { title: 'a condition, newest first', where: CONDITION, sort: 'createdAtMs:desc' },
}

/** The cost of a sorted page of 20 rows when the nodes evaluate the query, and when the client does. */
export async function search(settings: Settings): Promise<Report<SearchFigures>> {
  await using cleanup = new AsyncDisposableStack()
  const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
  await cluster.start()
  cleanup.defer(() => cluster.stop())
  const sockets: Socket[] = []
  const onSocket = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket)
  subscribe('net.client.socket', onSocket)
  cleanup.defer(() => void unsubscribe('net.client.socket', onSocket))
  const dure = cleanup.use(await open({ connect: cluster.target.addresses }))
  await dure.createKeyspace('products', { split: 'ring', until: '/', partitions: PARTITIONS })
  const products = dure.keyspace<Product>('products')
  await fill(products, SEARCHED_ROWS[settings.mode])

  const totals = () => {
    const { user, system } = process.cpuUsage()
    const nodesMs = cpuTimeMs(cluster.pids) ?? Number.NaN
    const bytes = sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0)
    return [bytes / 1e6, (user + system) / 1_000, nodesMs] as const
  }
  const measure = async ({ title, ...options }: (typeof QUERIES)['nodes']) => {
    const read = () => products.query({ ...options, limit: 20, ...CALL })
    const page = await read()
    const rounds: number[][] = []
    while (rounds.length < (settings.rounds ?? ROUNDS[settings.mode])) {
      const before = totals()
      await read()
      rounds.push(totals().map((total, at) => total - before[at]!))
    }
    const [receivedMB = 0, clientCpuMs = 0, nodesMs] = [0, 1, 2].map((at) =>
      median(rounds.map((one) => one[at]!)),
    )
    if (receivedMB === 0) throw new Error("the client's sockets were not found")
    settings.progress(`${title}: ${formatNumber(receivedMB)} MB, ${formatNumber(clientCpuMs)} ms`)
    return {
      page,
      cost: { receivedMB, clientCpuMs, nodesCpuMs: Number.isNaN(nodesMs) ? undefined : nodesMs },
    }
  }
  const nodes = await measure(QUERIES.nodes)
  const worstOrder = await measure(QUERIES.worstOrder)
  const client = await measure(QUERIES.client)
  if (nodes.page.entries.length < 20 || !isDeepStrictEqual(nodes.page, client.page))
    throw new Error('the nodes and the client did not find the same full page')
  return report({ nodes: nodes.cost, client: client.cost, worstOrder: worstOrder.cost })
}

/** The rows of one commit share a category, and therefore a partition. */
async function fill(products: Keyspace<Product>, count: number): Promise<void> {
  let filled = 0
  const loops = Array.from({ length: COMMITS_IN_FLIGHT }, async () => {
    while (filled < count) {
      const first = filled
      filled += ROWS_PER_COMMIT
      const category = `category-${String(first / ROWS_PER_COMMIT).padStart(4, '0')}`
      const operations = Array.from({ length: ROWS_PER_COMMIT }, (_, at) => ({
        kind: 'put' as const,
        key: `${category}/${first + at}`,
        value: productAt(first + at),
      }))
      await products.commit({ operations }, CALL)
    }
  })
  await Promise.all(loops)
}

const productAt = (at: number): Product => ({
  name: `Organic ${KINDS[at % KINDS.length]} no. ${at}`,
  price: ((at * 7_919) % 99_991) / 100,
  createdAtMs: 1_700_000_000_000 + at * 1_000,
  maker: { name: `Maker ${at % 500}`, country: 'KR' },
  tags: ['drink', 'new'],
})

function report(data: SearchFigures): Report<SearchFigures> {
  const columns = ['received MB', 'client CPU ms', 'nodes CPU ms']
  const rows = Object.entries(data).map(([name, { receivedMB, clientCpuMs, nodesCpuMs }]) => [
    QUERIES[name as keyof SearchFigures].title,
    ...[receivedMB, clientCpuMs, nodesCpuMs].map((figure) =>
      figure === undefined ? '' : formatNumber(figure),
    ),
  ])
  const text = formatTable(
    [{ title: 'where', align: 'left' }, ...columns.map((title) => ({ title, align: 'right' as const }))],
    rows,
  )
  return { benchmark: 'search', data, text }
}
