import { expect } from 'vitest'
import type { Dure, Tx } from '../../src/entries/index.ts'
import { eventually, waitMs } from '../support/waiting.ts'

const ITEMS = 24

/**
 * Runs one application in a client of an earlier release and in one of today, on the same store: first together, then today's
 * alone. Every job, event and saga step must be committed exactly once. Closes `released`.
 */
export async function rollingDeploy(released: Dure, today: Dure): Promise<void> {
  const [old, next] = [application(released), application(today)]
  const expected = new Set<string>()
  const produce = async (round: string, apps: readonly Application[]) => {
    for (let i = 0; i < ITEMS; i++) {
      const { jobs, events, saga } = apps[i % apps.length]!
      const id = `${round}-${i}`
      await Promise.all([jobs.add(id), events.publish(id), saga.start(undefined, { id })])
      for (const name of ['job', 'event', 'reserve', 'charge']) expected.add(`${name} ${id}`)
    }
  }
  /** Each saga is paid by the version that did not start it. */
  const pay = async (round: string, apps: readonly Application[]) => {
    for (let i = 0; i < ITEMS; i++) {
      const app = apps[(i + 1) % apps.length]!
      await app.saga.get(`${round}-${i}`).send('paid', i)
    }
  }
  const expectResults = async (round: string, { saga }: Application) => {
    for (let i = 0; i < ITEMS; i++) expect(await saga.get(`${round}-${i}`).result({ waitMs })).toBe(i)
  }
  const expectDrained = async () => {
    await eventually(() => next.jobs.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
    await eventually(() => next.events.groups()).toMatchObject([{ events: 0, deadLetters: 0 }])
  }

  // Each version works alone once, and so continues sagas that the other one has suspended.
  let oldWorkers = await old.work()
  await produce('before', [old, next])
  await eventually(() => old.handled.size).toEqual(3 * ITEMS)
  await oldWorkers[Symbol.asyncDispose]()
  let nextWorkers = await next.work()
  await pay('before', [old, next])
  await expectResults('before', old)
  await produce('rollback', [old, next])
  await eventually(() => next.handled.size).toEqual(4 * ITEMS)
  await nextWorkers[Symbol.asyncDispose]()
  oldWorkers = await old.work()
  await pay('rollback', [old, next])
  await expectResults('rollback', next)

  nextWorkers = await next.work()
  await eventually(async () => (await next.events.groups())[0]?.processes.map(({ share }) => share)).toEqual([
    8, 8,
  ])
  await Promise.all([produce('together', [old, next]), produce('leaving', [next, old])])
  await pay('together', [old, next])
  await expectResults('together', old)
  // The old process leaves while work is in flight.
  await Promise.all([pay('leaving', [next]), produce('after', [next]), oldWorkers[Symbol.asyncDispose]()])
  await released.close()
  await pay('after', [next])
  await expectResults('leaving', next)
  await expectResults('after', next)
  await expectDrained()
  await nextWorkers[Symbol.asyncDispose]()

  const counts: Record<string, number> = {}
  for await (const { key, value } of next.counts.list()) counts[key] = value
  expect(counts).toEqual(Object.fromEntries([...expected].map((name) => [name, 1])))
  for (const { handled } of [old, next])
    expect([...handled].filter((name) => name.startsWith('event together'))).not.toEqual([])
}

type Application = ReturnType<typeof application>

function application(dure: Dure) {
  const counts = dure.keyspace<number>('counts')
  const jobs = dure.queue<string>('jobs')
  const events = dure.topic<string>('events', { key: (id) => id })
  const handled = new Set<string>()
  const count = async (name: string, confirm?: (tx: Tx) => void, idempotencyKey?: string) => {
    await dure.transact(
      async (tx) => {
        tx.put(counts, name, ((await tx.get(counts, name)).value ?? 0) + 1)
        confirm?.(tx)
      },
      { idempotencyKey },
    )
    handled.add(name)
  }
  const saga = dure.saga('order', async (steps) => {
    await steps.step('reserve', ({ key }) => count(`reserve ${steps.id}`, undefined, key), { undo() {} })
    const { value } = await steps.race('answer', {
      paid: () => steps.receive<number>('paid'),
      late: () => steps.sleep('deadline', 3_600_000),
    })
    await steps.step('charge', ({ key }) => count(`charge ${steps.id}`, undefined, key))
    return value
  })
  /** One job and one event fail once, so that a retry may pass from one version to the other. */
  const failOnce = ({ data, attempt }: { data: string; attempt: number }) => {
    if (data === 'leaving-20' && attempt === 1) throw new Error('try again')
  }
  async function work(): Promise<AsyncDisposable> {
    const options = { concurrency: 4 }
    const workers = await Promise.all([
      jobs.work((job) => {
        failOnce(job)
        return count(`job ${job.data}`, (tx) => tx.confirm(job))
      }, options),
      events.subscribe(
        'group',
        (event) => {
          failOnce(event)
          return count(`event ${event.data}`, (tx) => tx.confirm(event))
        },
        options,
      ),
      saga.work(options),
    ])
    return {
      async [Symbol.asyncDispose]() {
        await Promise.all(workers.map((worker) => worker[Symbol.asyncDispose]()))
      },
    }
  }
  return { counts, jobs, events, saga, handled, work }
}
