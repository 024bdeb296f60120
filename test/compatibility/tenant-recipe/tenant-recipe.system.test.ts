import pg from 'pg'
import { expect, test } from 'vitest'
import { codeBlocks, readPage, runProgram } from '../../support/pages/page.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

/** The code that the scaling guide of 0.5.0 told its readers to paste. */
const blocks = codeBlocks(await readPage('test/compatibility/tenant-recipe/recipe.txt'))
const codeIn = (wanted: string): string =>
  blocks.flatMap(({ language, code }) => (language === wanted ? [code] : [])).join('\n')

const TABLES = `${codeIn('sql')}
  create table orders (tenant text, id int);
  create table invoices (tenant text, id int, position serial);`
/** The ids in jobs that no order has added. */
const [TICK, DELAYED, CHARGE] = [-1, -2, -3]
const TICK_MS = 1_000

const SCENARIO = `
  const [one, two] = servers
  const until = async (isMet) => { while (!(await isMet())) await sleep(100) }
  const rowsOf = async (server, table, tenant) => (await server.pool.query(
    \`select id from \${table} where tenant = $1 order by \${table === 'orders' ? 'id' : 'position'}\`, [tenant])).rows.map(({ id }) => id)
  const tables = {
    async copyRows(tenant, source, tx) {
      for (const table of ['orders', 'invoices'])
        await tx.query(\`insert into \${table} (tenant, id) select $1, unnest($2::int[])\`, [tenant, await rowsOf({ pool: source }, table, tenant)])
    },
    async deleteRows(tenant, tx) {
      for (const table of ['orders', 'invoices']) await tx.query(\`delete from \${table} where tenant = $1\`, [tenant])
    },
  }
  const failure = (promise) => promise.then(() => 'no error', (error) => error.message)
  const crash = (step) => async (...args) => {
    await tables[step](...args)
    throw new Error('crash in ' + step)
  }
  for (const server of servers) {
    server.plan = server.dure.saga('plan', async (steps, tenant) => {
      await steps.receive('paid')
      await steps.step('charge', (step) => inTenant(tenant, async (tx, home) => {
        await tx.query('insert into invoices (tenant, id) values ($1, ${CHARGE})', [tenant])
        await home.dure.transact((t) => t.confirm(step), { tx })
      }, { isHandler: true }))
    }, { key: (tenant) => tenant })
    await server.plan.work()
  }
  await one.pool.query("insert into tenants (id) values ('acme'), ('globex')")
  const errors = [await failure(inTenant('acme', async (tx, home) => {
    await home.jobs.add({ tenant: 'acme', id: 999999 }, { tx })
    throw new Error('rolled back')
  }))]
  const delayed = await one.jobs.add({ tenant: 'acme', id: ${DELAYED} }, { delayMs: 3_600_000 })
  await one.jobs.schedules.put('acme/tick', { everyMs: ${TICK_MS} }, { tenant: 'acme', id: ${TICK} }, { catchUp: 'all' })
  await one.jobs.schedules.put('acme/yearly', { cron: '0 0 1 1 *' }, { tenant: 'acme', id: 0 }, { priority: 3 })
  await one.jobs.schedules.pause('acme/yearly')
  await inTenant('acme', (tx, home) => home.plan.start('acme', { id: 'p', tx }))

  const placed = { acme: 0, globex: 0 }
  let [isProducing, isPaused] = [true, false]
  const producing = Object.keys(placed).map(async (tenant) => {
    // A slow machine must not build up a long backlog, so only the paused queue has one.
    for (; isProducing; await sleep(150))
      if (isPaused || (await (homes.get(tenant) ?? one).jobs.count()).waiting < 3)
        await placeOrder(tenant, placed[tenant]).then(() => placed[tenant]++)
  })
  const progress = (tenant, from = placed[tenant]) => until(() => placed[tenant] >= from + 3)

  errors.push(await failure(moveTenant('acme', one, two, { ...tables, waitMs: 0 })))
  // The move begins with a backlog, which the next orders must not overtake.
  await one.jobs.pause()
  isPaused = true
  await progress('acme')
  const moving = failure(moveTenant('acme', one, two, { ...tables, copyRows: crash('copyRows'), waitMs: 60_000 }))
  await until(async () => (await one.pool.query("select from tenants where state = 'draining'")).rowCount)
  await progress('globex')
  isPaused = false
  await one.jobs.resume()
  await one.plan.get('p').send('paid')
  errors.push(await moving)
  // The move stalls between its two schedules, until both servers have fired an occurrence of the first.
  const { schedules } = two.jobs
  const pause = schedules.pause.bind(schedules)
  schedules.pause = async (id) => {
    await until(async () => (await schedules.get('acme/tick')).fired > 0)
    const { lastJobId } = await schedules.get('acme/tick')
    if (id === 'acme/yearly') await until(() => one.jobs.get(lastJobId).state())
    return pause(id)
  }
  errors.push(await failure(moveTenant('acme', one, two, { ...tables, deleteRows: crash('deleteRows') })))
  await moveTenant('acme', one, two, tables)
  homes.set('acme', one)
  await one.jobs.get(delayed.id).retry()
  await progress('acme')
  isProducing = false
  await Promise.all(producing)
  await two.jobs.schedules.pause('acme/tick')
  for (const { jobs } of servers)
    await until(async () => (({ waiting, running, delayed }) => waiting + running + delayed === 0)(await jobs.count()))

  const describe = async (server) => ({
    acme: { orders: await rowsOf(server, 'orders', 'acme'), invoices: await rowsOf(server, 'invoices', 'acme') },
    globex: await rowsOf(server, 'invoices', 'globex'),
    schedules: await Array.fromAsync(server.jobs.schedules.list()),
    ticks: (await server.pool.query("select id from dure.jobs where id like 'acme/tick/%'")).rows.map(({ id }) => Date.parse(id.slice(10))),
  })
  console.log(JSON.stringify({ errors, placed, source: await describe(one), target: await describe(two) }))
  for (const { dure, pool } of servers) await Promise.all([dure.close(), pool.end()])`

test.runIf(requirePostgres())(
  'a tenant moves under load, through interruptions, and its jobs, schedules and saga run once and in order',
  { timeout: 120_000 },
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const servers = [cleanup.use(new PostgresServer()), cleanup.use(new PostgresServer())]
    for (const server of servers) {
      await server.start()
      const client = new pg.Client(server.url)
      await client.connect()
      await client.query(TABLES).finally(() => client.end())
    }
    const setUrls = `process.env.DATABASE_URLS = '${servers.map(({ url }) => url).join(' ')}'`
    // On a busy machine, the interrupted move can outlast the time for which the page's producers wait.
    const recipe = codeIn('js').replace('20_000', '100_000')
    const output = await runProgram('scaling.mjs', `${setUrls}\n${recipe}\n${SCENARIO}`)
    const { errors, placed, source, target } = JSON.parse(output)

    expect(errors).toEqual([
      'rolled back',
      'acme has unfinished jobs or saga runs, and was not moved',
      'crash in copyRows',
      'crash in deleteRows',
    ])
    const upTo = (length: number) => Array.from({ length }, (_, id) => id)
    expect(source).toMatchObject({
      acme: { orders: [], invoices: [] },
      globex: upTo(placed.globex),
      schedules: [],
    })
    expect(target).toMatchObject({
      acme: { orders: upTo(placed.acme) },
      globex: [],
      schedules: [
        { id: 'acme/tick', catchUp: 'all' },
        { id: 'acme/yearly', isPaused: true, priority: 3 },
      ],
    })
    const invoices: number[] = target.acme.invoices
    const countOf = (wanted: number) => invoices.filter((id) => id === wanted).length
    expect(invoices.filter((id) => id >= 0)).toEqual(upTo(placed.acme))
    expect([countOf(DELAYED), countOf(CHARGE)]).toEqual([1, 1])
    // Some occurrences were jobs on both servers, yet each one from the first to the last has run once.
    const ticks: number[] = [...source.ticks, ...target.ticks]
    const occurrences = (Math.max(...ticks) - Math.min(...ticks)) / TICK_MS + 1
    expect(ticks.length).toBeGreaterThan(occurrences)
    expect([new Set(ticks).size, countOf(TICK)]).toEqual([occurrences, occurrences])
  },
)
