import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { WaitGraph } from '../../../src/blocks/saga/wait-graph.ts'
import type { Saga } from '../../../src/entries/index.ts'
import { MINUTE, range } from '../../support/virtual-dure.ts'
import { virtualEnvironment } from '../../support/virtual-environment.ts'

/** What a run does in its step before it replies: it works for `workMs`, and then asks the first run of `path`, such as `stock/tea`. */
interface Request {
  readonly path?: readonly string[]
  readonly workMs?: number
}

/** Processes whose sagas `order` and `stock` pass questions along. */
function deploy() {
  const environment = virtualEnvironment({ iterationsMax: 100_000 })
  onTestFinished(async () => environment[Symbol.asyncDispose]())
  const { advance, complete } = environment
  const warnings: unknown[] = []
  const warn = ({ event }: { event?: string }) => void warnings.push(event)

  async function connect() {
    const { store, runtime } = await environment.connect('a process', () => {})
    const dure = new Dure(store, runtime, { logger: { warn, error: warn } })
    const orders = { running: 0, peak: 0 }
    const runOf = (address: string) => sagas[address.split('/')[0]!]!.get(address.split('/')[1]!)
    async function handle({ path: [next, ...path] = [], workMs = 0 }: Request, replyMs: number) {
      await new Promise<void>((resolve) => void runtime.timer(workMs + replyMs, resolve))
      if (next !== undefined) await runOf(next).ask('request', { path })
    }
    const define = (name: string): Saga<number, void> =>
      dure.saga(
        name,
        async (steps, replyMs: number) => {
          for await (const { number, value, reply } of steps.messages<{ request: Request }>('in', [
            'request',
          ])) {
            const work = async () => {
              if (name === 'order') orders.peak = Math.max(orders.peak, ++orders.running)
              await handle(value, replyMs)
              if (name === 'order') orders.running--
            }
            await reply(await steps.step(`handle ${number}`, work, { timeoutMs: 10 * MINUTE }))
          }
        },
        { undoOn: [] },
      )
    const sagas: Record<string, Saga<number, void>> = { order: define('order'), stock: define('stock') }
    return {
      orders,
      work: (saga: string, concurrency: number) => complete(sagas[saga]!.work({ concurrency })),
      async start(saga: string, ids: readonly unknown[], replyMs = 0) {
        for (const id of ids) await complete(sagas[saga]!.start(replyMs, { id: `${id}` }))
        await advance(MINUTE)
      },
      /** Returns the time until each of these chains of runs has answered. */
      async ask(...chains: string[]) {
        const startMs = Date.now()
        const asked = chains.map((chain) => {
          const [first, ...path] = chain.split(' ')
          return runOf(first!).ask('request', { path })
        })
        await complete(Promise.all(asked))
        return Date.now() - startMs
      },
      send: (address: string, request: Request) => complete(runOf(address).send('request', request)),
    }
  }
  return { connect, advance, warnings }
}

const burst = range(10).map((id) => `order/${id} stock/tea`)

test.each([1_000, 20_000])(
  'a question that has ended does not lift the limit (replies take %i ms)',
  async (replyMs) => {
    const here = await deploy().connect()
    await here.work('order', 2)
    await here.work('stock', 1)
    await here.start('order', range(10))
    await here.start('stock', ['tea', 'rice'], replyMs)
    await here.ask('stock/tea order/0')
    await here.ask(...range(10).map((id) => `order/${id} stock/${id % 2 ? 'tea' : 'rice'}`))
    expect(here.orders.peak).toBe(2)
  },
)

test('a run that is busy answering in another process does not lift the limit', async () => {
  const { connect } = deploy()
  const [here, there] = [await connect(), await connect()]
  await here.work('order', 4)
  const stock = await here.work('stock', 1)
  await here.start('order', range(10))
  await here.start('stock', ['tea'], 1_000)
  await here.ask('stock/tea order/0')
  await stock.close()
  await there.work('stock', 1)
  await here.ask(...burst)
  expect(here.orders.peak).toBe(4)
})

test('a later question closes a cycle for the steps that are waiting, until it has ended', async () => {
  const { connect, advance, warnings } = deploy()
  const here = await connect()
  await here.work('order', 1)
  await here.work('stock', 1)
  await here.start('order', range(10))
  await here.start('stock', ['tea'], 1_000)
  expect(await here.ask('order/0 stock/tea order/1')).toBeLessThan(2_000)
  await advance(MINUTE)
  here.orders.peak = 0
  await here.ask(...burst)
  expect([here.orders.peak, warnings]).toEqual([1, []])
})

test.each(['is claimed there', 'waits for a slot there'])(
  'a cycle through another process ends, if the awaited run %s',
  async (state) => {
    const { connect, advance, warnings } = deploy()
    const [here, there] = [await connect(), await connect()]
    await here.work('order', 1)
    const stock = await here.work('stock', 1)
    await here.start('order', [0, 1])
    await here.start('stock', ['tea', 'rice'])
    await here.ask('stock/tea order/0')
    await stock.close()
    await there.work('stock', 1)
    await here.send('stock/tea', { workMs: 2_000, path: ['order/1'] })
    await advance(1_000)
    if (state === 'is claimed there') await here.work('stock', 1)
    const awaited = state === 'is claimed there' ? 'tea' : 'rice'
    expect(await here.ask(`order/0 stock/${awaited}`)).toBeLessThan(4_000)
    expect([here.orders.peak, warnings]).toEqual([2, []])
  },
)

test('a cycle lends the slot of each of its waits once, and of no other', () => {
  const graph = new WaitGraph()
  const [inside, outside] = [vi.fn(), vi.fn()]
  for (const _ of range(5_000)) graph.add({ from: 'a', to: 'b', lend: inside })
  graph.add({ from: 'b', to: 'c', lend: inside })
  graph.add({ from: 'b', to: 'd', lend: outside })
  graph.add({ from: 'e', to: 'a', lend: outside })
  expect(inside).not.toHaveBeenCalled()
  for (const _ of range(5_000)) graph.add({ from: 'c', to: 'a', lend: inside })
  expect([inside.mock.calls.length, outside.mock.calls.length]).toEqual([10_001, 0])
})
