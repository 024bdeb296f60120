import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { isLong } from '../../suites/size.ts'
import { ask } from '../ask.ts'
import { createDatabase } from '../postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../postgres-server.ts'
import type { MoverOptions } from './mover-process.ts'
import { homesOf, keyOf } from './open-test-stores.ts'
import { EFFECTS, type Order, openOrderStores, TABLES } from './order-stores.ts'

const SLOW = { timeout: 240_000, interval: 250 }
const ORDER_PAUSE_MS = 300
const BACKLOG = `select (select count(*) from orders) - (select count(*) from effects) / ${EFFECTS.length} as backlog`

type OrderStores = Awaited<ReturnType<typeof openOrderStores>>

function start(file: URL, argument: unknown) {
  const child = spawn(process.execPath, [fileURLToPath(file), JSON.stringify(argument)])
  const ended = Promise.all([once(child, 'exit'), text(child.stderr)]).then(([[code], stderr]) => ({
    code,
    stderr,
  }))
  const kill = async () => {
    child.kill('SIGKILL')
    await ended
  }
  onTestFinished(kill)
  const hasPrinted = () =>
    Promise.race([
      once(child.stdout, 'data'),
      ended.then(({ stderr }) => expect.fail(`${file} has ended: ${stderr}`)),
    ])
  return { ended, kill, hasPrinted, resume: () => child.stdin.end() }
}

const startMover = (options: MoverOptions) => start(new URL('./mover-process.ts', import.meta.url), options)

/** One tenant of each store places orders, one after the other. It waits for the workers, so that a slow machine builds up no backlog. */
function placeOrders(stores: OrderStores, backlogMax: number) {
  const acknowledged: Order[] = []
  let isStopped = false
  const placing = stores.all.map(async ({ number }) => {
    for (let id = 0; !isStopped; id++, await sleep(ORDER_PAUSE_MS)) {
      const order = { tenant: keyOf(stores, number), id }
      const placed = stores.transaction(order.tenant, async (tx, { jobs, events, saga }) => {
        const [{ backlog }] = (await tx.query(BACKLOG)).rows
        if (backlog >= backlogMax) throw new Error('the workers are behind')
        await tx.query('insert into orders values ($1, $2)', [order.tenant, id])
        await jobs.add(order, { tx })
        await events.publish(order, { tx })
        await saga.start(order, { id: `order-${id}`, tx })
      })
      // An order that fails is not acknowledged. The audit requires all of its effects, or none.
      await placed.then(
        () => acknowledged.push(order),
        () => {},
      )
    }
  })
  const countOf = (store: number) =>
    acknowledged.filter(({ tenant }) => stores.storeOf(tenant).number === store).length
  const stop = async () => {
    isStopped = true
    await Promise.all(placing)
    return acknowledged
  }
  onTestFinished(async () => void (await stop()))
  return {
    stop,
    async seeProgress(numbers = stores.all.map(({ number }) => number)) {
      const wanted = numbers.map((store) => countOf(store) + 2)
      await expect.poll(() => numbers.every((store, i) => countOf(store) >= wanted[i]!), SLOW).toBe(true)
    },
  }
}

async function rowsOf(stores: OrderStores, query: string): Promise<string[]> {
  const results = await stores.each((_, store) => store.transaction((tx) => tx.query(query)))
  return results.flatMap(({ rows }) => rows.map(({ tenant, id }) => `${tenant}/${id}`))
}

async function lostOrders(stores: OrderStores, acknowledged: readonly Order[]): Promise<Order[]> {
  const stored = new Set(await rowsOf(stores, 'select * from orders'))
  return acknowledged.filter(({ tenant, id }) => !stored.has(`${tenant}/${id}`))
}

describe.runIf(requirePostgres())('stores under jobs, events and sagas', { timeout: 900_000 }, () => {
  const hosts = {} as Record<'a' | 'b' | 'c' | 'd', PostgresServer>
  beforeAll(async () => {
    for (const name of ['a', 'b', 'c', 'd'] as const)
      await (hosts[name] = new PostgresServer('fsync = off\n')).start()
  }, 120_000)
  afterAll(() => Promise.all(Object.values(hosts).map((host) => host[Symbol.asyncDispose]())))

  /** The stores are created on `a` and `b`, and then opened with all four servers. */
  async function openOnTwo() {
    const servers: Record<string, string> = {}
    for (const [name, host] of Object.entries(hosts)) servers[name] = await createDatabase(host.url)
    await (await openOrderStores({ a: servers.a!, b: servers.b! })).close()
    const stores = await openOrderStores(servers)
    onTestFinished(() => stores.close())
    await stores.migrate((client) => client.query(TABLES))
    return { servers, stores }
  }

  test('grow from two servers to four and back, while movers, a worker and a server die, and have each effect once', async () => {
    const { servers, stores } = await openOnTwo()
    const startWorker = () => start(new URL('./worker-process.ts', import.meta.url), servers)
    const workers = [startWorker(), startWorker()]
    await Promise.all(workers.map(({ hasPrinted }) => hasPrinted()))
    const orders = placeOrders(stores, 5)
    const writableCopiesOf = async (store: number) => {
      const write = `begin; delete from dure_${store}_app.orders where false; rollback`
      const results = await Promise.allSettled(Object.values(servers).map((url) => ask(url, write)))
      return results.filter(({ status }) => status === 'fulfilled').length
    }

    // All movers but the last die with store 2. The last finishes that move, and dies with store 3.
    for (const stopAt of [...(isLong ? ['copying', 'verifying'] : []), 'opening', 'cleaning']) {
      const mover = startMover({ servers, stopAt })
      await mover.hasPrinted()
      await mover.kill()
      const isPaused = stopAt !== 'cleaning'
      expect(await Promise.all([2, 3].map(writableCopiesOf))).toEqual([isPaused ? 0 : 1, 1])
      expect((await homesOf(stores))[2]).toBe(isPaused ? 'moving' : 'c')
      await orders.seeProgress([0, 1, 3])
    }
    expect(await startMover({ servers }).ended).toMatchObject({ code: 0 })
    expect(await homesOf(stores)).toEqual(['a', 'b', 'c', 'd'])
    await orders.seeProgress()

    const without = ['c', 'd']
    const mover = startMover({ servers, without, stopAt: 'copying' })
    await mover.hasPrinted()
    await Promise.all([workers[0]!.kill(), hosts.a.kill()])
    mover.resume()
    expect((await mover.ended).stderr).toContain('Store 2 is open on c')
    await startWorker().hasPrinted()
    await orders.seeProgress([1, 2, 3])
    await hosts.a.start()
    expect(await startMover({ servers, without }).ended).toMatchObject({ code: 0 })
    expect(await homesOf(stores)).toEqual(['a', 'b', 'a', 'b'])
    await Promise.all([hosts.c.kill(), hosts.d.kill()])
    onTestFinished(async () => void (await Promise.all([hosts.c.start(), hosts.d.start()])), 120_000)
    await orders.seeProgress()

    expect(await lostOrders(stores, await orders.stop())).toEqual([])
    const placed = await rowsOf(stores, 'select * from orders order by id')
    const unfinished = (store: number) => `select from dure_${store}.saga_runs where state <> 'done'
      union all select from dure_${store}.jobs where state <> 'done'`
    await expect
      .poll(
        () =>
          stores.each((_, store) =>
            store.transaction(async (tx) => (await tx.query(unfinished(store.number))).rowCount),
          ),
        SLOW,
      )
      .toEqual([0, 0, 0, 0])
    for (const kind of EFFECTS) {
      // The jobs and the events of a tenant also keep their order.
      const query = `select * from effects where kind = '${kind}' order by ${kind.endsWith('step') ? 'id' : 'position'}`
      await expect
        .poll(async () => (await rowsOf(stores, query)).length, SLOW)
        .toBeGreaterThanOrEqual(placed.length)
      expect(await rowsOf(stores, query)).toEqual(placed)
    }
  })

  test('lose acknowledged orders if the move omits the seal', async () => {
    const { servers, stores } = await openOnTwo()
    const orders = placeOrders(stores, Infinity)
    await orders.seeProgress()
    const mover = startMover({ servers, stopAt: 'verifying', omitsSeal: true })
    await mover.hasPrinted()
    await orders.seeProgress([2])
    mover.resume()
    expect(await mover.ended).toMatchObject({ code: 0 })
    const acknowledged = await orders.stop()
    await using later = await openOrderStores(servers)
    expect(await lostOrders(later, acknowledged)).not.toEqual([])
  })
})
