import assert from 'node:assert/strict'
import type { Dure } from '../../../src/entries/index.ts'
import { type Depot, defineDepot, IN_MEMORY_MS, LABELS, OUTAGE_OPTIONS, type Plan, Refused } from './depot.ts'
import { forever, until } from './write-shop.ts'

type Runs = ReturnType<typeof runsOf>

/**
 * Like `writeShop`, for the application of `defineDepot`. It returns a function that starts the work which lasts for less
 * than a minute. The caller calls it just before it kills the process.
 */
export async function writeDepot(connect: () => Dure): Promise<() => Promise<void>> {
  const dure = connect()
  const seen = new Set<string>()
  let isPatched = false
  const effect = async (name: string): Promise<void> => {
    seen.add(name)
    const [saga, id, step] = name.split('/')
    if (step === 'failing' || name.endsWith(' torn')) throw new Error('the scanner is down')
    if (step === 'customs' && saga === 'delivery') throw new Refused('the papers are missing')
    if (step === 'hanging') await forever
    if (step === 'slow') await runsOf(depot.delivery).completes(id!, 'quick')
  }
  const depot: Depot = defineDepot(dure, effect, () => isPatched)
  const runs = runsOf(depot.delivery)
  await writeChores(depot)
  await writeRoutes(depot)
  await writeStoredBreaker(connect())
  {
    await using _runs = await depot.delivery.work()
    await using _scans = await depot.scan()
    await runs.start('unpatched', 'patch', 'go')
    isPatched = true
    await runs.start('patched', 'patch', 'go')
    await writeWaits(runs)
    await writeFanOuts(runs)
    await writeFailures(runs)
  }
  // No worker receives these messages.
  await runs.send('paid-in-time', 'paid', 'in cash')
  await runs.send('auction', 'bid', 'carol')
  await runs.send('withdrawing', 'withdrawal', 'withdrawn')
  await runs.send('unsubscribed', 'unsubscribe', 'no more mails')

  return async () => {
    await writeRunsInMemory(depot, seen)
    await writeOutages(depot)
  }
}

function runsOf(saga: Depot['delivery']) {
  const waitsFor = (id: string, ...steps: string[]) =>
    until(`${id} to wait for ${steps}`, async () => {
      const state = await saga.get(id).state()
      return state?.state === 'waiting' && steps.every((step) => state.waitsFor.includes(step))
    })
  const reaches = (id: string, state: string) =>
    until(`${id} to be ${state}`, async () => (await saga.get(id).state())?.state === state)
  return {
    get: (id: string) => saga.get(id),
    send: (id: string, name: string, message: string) => saga.get(id).send(name, message),
    waitsFor,
    completes: (id: string, step: string) =>
      until(`${step} of ${id} to complete`, async () => {
        const state = await saga.get(id).state()
        return state?.steps.some(({ name, state }) => name === step && state === 'done') === true
      }),
    /** Starts a run, and waits until it waits for these steps. */
    async start(id: string, plan: Plan, ...steps: string[]) {
      await saga.start(plan, { id })
      await waitsFor(id, ...steps)
    },
    async startUntil(id: string, plan: Plan, state: 'done' | 'stuck' | 'undone') {
      await saga.start(plan, { id })
      await reaches(id, state)
    },
  }
}

async function writeChores({ chores }: Depot): Promise<void> {
  await chores.add('sweep', { name: 'clean', uniqueKey: 'floor', attempts: 1 })
  await chores.add(undefined, { name: 'count', attempts: 2, backoffMs: 1 })
}

async function writeRoutes({ routes }: Depot): Promise<void> {
  for (const route of ['north', 'south']) await routes.decide(route, () => [{ type: 'added', stop: 'port' }])
  assert.equal(await routes.remove('south'), true)
}

async function writeWaits({ start, send, waitsFor }: Runs): Promise<void> {
  await start('slept', 'ended sleep', 'wait')
  await start('sleeping', 'long sleep', 'wait')
  await start('awake', 'passed sleep', 'go')

  for (const id of ['paid-in-time', 'paid-too-late']) await start(id, 'ended race', 'paid', 'deadline')
  for (const id of ['paid-today', 'never-paid']) await start(id, 'long race', 'paid', 'deadline')
  await start('auction', 'auction', 'bid 1')
  for (const [at, bidder] of ['ann', 'bob'].entries()) {
    await send('auction', 'bid', bidder)
    await waitsFor('auction', `bid ${at + 2}`)
  }
  for (const id of ['replying', 'silent']) await start(id, 'reminders', 'pause 1')
  for (const id of ['signing', 'withdrawing', 'withdrawn']) {
    await start(id, 'contract', 'first')
    await send(id, 'signature', 'ann')
    await waitsFor(id, 'witness')
  }
  await send('withdrawn', 'withdrawal', 'withdrawn')
  await waitsFor('withdrawn', 'go')

  await start('parallel', 'parallel steps', 'go')
  await start('branches', 'parallel waits', 'long', 'ended', 'note')
  await send('branches', 'note', 'first')
}

async function writeFanOuts({ start, startUntil }: Runs): Promise<void> {
  await startUntil('scan-held', 'fan-out', 'stuck')
  await startUntil('scan-caught', 'caught fan-out', 'done')
  await startUntil('scan-undone', 'compensated fan-out', 'undone')
  await start('scan-settled', 'settled fan-out', 'go')
}

async function writeFailures({ get, start, startUntil, waitsFor, completes }: Runs): Promise<void> {
  await completes('branches', 'first')
  await start('stopped', 'long sleep', 'wait')
  assert.equal(await get('stopped').stop('the customer has left'), true)
  await start('cancelled', 'long sleep', 'wait')

  for (const id of ['refused', 'restarted']) await startUntil(id, 'refusal', 'undone')
  assert.equal(await get('restarted').restart(), true)
  await waitsFor('restarted', 'go')

  await startUntil('held', 'single attempt', 'stuck')
  await startUntil('cleaned-up', 'cleanup', 'stuck')
  await startUntil('retrying', 'outage', 'stuck')
  await startUntil('unsubscribed', 'outage in a race', 'stuck')
}

async function writeRunsInMemory({ courier }: Depot, seen: ReadonlySet<string>): Promise<void> {
  const { start, get, completes } = runsOf(courier)
  await courier.work()
  await start('sleeping', 'short sleep', 'wait')
  await start('racing', 'short race', 'paid', 'deadline')
  await start('receiving', 'short receive', 'note')
  await start('retrying', 'short retry', 'failing')
  await courier.start('parallel attempts', { id: 'parallel' })
  await completes('parallel', 'quick')
  await until('the other steps to begin', async () => {
    const { steps } = (await get('parallel').state())!
    return seen.has('courier/parallel/hanging') && steps.some(({ error }) => error !== undefined)
  })
}

/** A handler that fails every label twice, and options with which its circuit breaker opens during the first attempts. */
function outage() {
  const allStarted = Promise.withResolvers<void>()
  let [calls, isOpen] = [0, false]
  return {
    async fail(): Promise<never> {
      if (++calls === LABELS.length) allStarted.resolve()
      await allStarted.promise
      throw new Error('the printer is down')
    },
    options: {
      ...OUTAGE_OPTIONS,
      backoffMs: (attempt: number) => (attempt === 1 ? 1_000 : IN_MEMORY_MS),
      onTrouble() {
        isOpen = true
      },
    },
    happened: () => until('the circuit breaker to open', () => isOpen && calls === 2 * LABELS.length),
  }
}

/** A worker that runs until it is idle stores its open breaker for the next worker. */
async function writeStoredBreaker(dure: Dure): Promise<void> {
  const { stickers } = defineDepot(dure, () => {})
  const { fail, options, happened } = outage()
  await stickers.addMany(LABELS)
  await stickers.work(fail, options)
  await happened()
  await dure.close({ whenIdle: true, timeoutMs: 30_000 })
}

/** The breakers of this worker and this subscriber are open when the process is killed. */
async function writeOutages({ labels, departures }: Depot): Promise<void> {
  const [jobs, events] = [outage(), outage()]
  await labels.addMany(LABELS)
  for (const label of LABELS) await departures.publish(label)
  await labels.work(jobs.fail, jobs.options)
  await departures.subscribe('board', events.fail, events.options)
  await Promise.all([jobs.happened(), events.happened()])
  await until('the failures of the jobs to be stored', async () => (await labels.count()).running === 0)
}
