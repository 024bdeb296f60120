import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { connectDureEventStore } from '../contenders/dure/dure-event-store.ts'
import type { EventStorePeer } from '../contenders/event-stores.ts'
import { connectEmmett, NO_EMMETT } from '../contenders/postgres/emmett-event-store.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { formatFigures } from './postgres.ts'
import type { Figure } from './postgres-jobs.ts'

const SIZES = { appends: 2_000, calls: 200, live: 300 }
const QUICK_SIZES = { appends: 200, calls: 20, live: 20 }
const LIVE_PAUSE_MS = 50
const WRITERS = 16

/** Measures a load, and divides its cost by `units`. */
type Measure = (load: string, units: number, run: () => Promise<unknown>) => Promise<void>

/** CPU time and round trips of an event store and its SQL projection, beside Emmett. */
export async function postgresEvents({ mode, progress }: Settings): Promise<Report> {
  if (process.platform !== 'linux')
    throw new CannotRun("the server's CPU time is read from /proc, which needs Linux")
  const figures: Figure[] = []
  for (const connect of [connectDureEventStore, connectEmmett]) {
    await using server = await startPostgres()
    const url = server.urls[0]!
    await using peer = await connect(url)
    if (peer === undefined) {
      progress(`${NO_EMMETT}. Measuring Dure alone.`)
      continue
    }
    const { library } = peer
    const pid = await postmasterPid(url)
    await runLoads(peer, mode === 'quick' ? QUICK_SIZES : SIZES, async (load, units, run) => {
      const cost = await costOf(pid, run)
      const [clientUs, serverUs] = [cost.clientUs / units, cost.serverUs / units]
      figures.push(
        { load: `${load}, CPU`, library, unit: 'µs', value: clientUs + serverUs },
        { load: `${load}, round trips`, library, unit: '', value: cost.roundTrips / units },
      )
      progress(
        `${load}, ${library}: client ${formatNumber(clientUs)} µs, server ${formatNumber(serverUs)} µs`,
      )
    })
  }
  return { benchmark: 'postgres-events', data: figures, text: formatFigures(figures) }
}

async function runLoads(peer: EventStorePeer, { appends, calls, live }: typeof SIZES, measure: Measure) {
  let [written, handled] = [0, 0]
  const write = async (count: number, one: (index: number) => Promise<unknown>): Promise<void> => {
    for (let index = 0; index < count; index++) await one(index)
    written += count
  }
  const onEvent = (): void => void handled++
  const caughtUp = async (): Promise<void> => {
    while (handled < written) await sleep(20)
  }
  await write(calls, (index) => peer.command(`warm-${index % 20}`))
  await measure('append', appends, () =>
    write(appends, (index) => peer.append(index % 10 === 0 ? 'long' : `cart-${Math.floor(index / 10)}`)),
  )
  await measure(`read a stream of ${appends / 10} events`, calls, async () => {
    for (let index = 0; index < calls; index++)
      if ((await peer.read('long')) !== appends / 10) throw new Error('the stream lacks events')
  })
  await measure('uncached command', calls, () => write(calls, (index) => peer.command(`cart-${index}`)))
  {
    await using running = new AsyncDisposableStack()
    await measure('SQL projection, catching up', written, async () => {
      running.use(await peer.project(onEvent))
      await caughtUp()
    })
    await sleep(500)
    await measure('append with a live SQL projection', live, async () => {
      await write(live, (index) => peer.append(`live-${index % 10}`).then(() => sleep(LIVE_PAUSE_MS)))
      await caughtUp()
    })
  }
  handled = 0
  await measure('subscriber, catching up', written, async () => {
    await using _running = await peer.subscribe(onEvent)
    await caughtUp()
  })
  const each = Math.ceil(appends / 2 / WRITERS)
  await measure(`append, ${WRITERS} in flight`, WRITERS * each, () =>
    Promise.all(
      Array.from({ length: WRITERS }, (_, writer) => write(each, () => peer.append(`own-${writer}`))),
    ),
  )
}

/** Both libraries use `pg`, whose connections emit `readyForQuery` once for each round trip. */
async function costOf(pid: number, run: () => Promise<unknown>) {
  const { prototype } = pg.Connection
  const { emit } = prototype
  let roundTrips = 0
  prototype.emit = function (this: pg.Connection, ...given: unknown[]) {
    if (given[0] === 'readyForQuery') roundTrips++
    return Reflect.apply(emit, this, given)
  }
  const [serverMs, before] = [treeCpuTimeMs(pid)!, process.cpuUsage()]
  await run().finally(() => (prototype.emit = emit))
  const { user, system } = process.cpuUsage(before)
  return { roundTrips, clientUs: user + system, serverUs: (treeCpuTimeMs(pid)! - serverMs) * 1_000 }
}
