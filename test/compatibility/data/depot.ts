import type { Dure, Steps } from '../../../src/entries/index.ts'
import { HOUR_MS } from './shop.ts'

/** Long enough for a suspension, and over when the data is opened five minutes later. */
const ENDED_MS = 120_000
/** Short enough for a run to stay in its worker's memory. */
export const IN_MEMORY_MS = 59_000

/** More jobs and events than it takes to open a circuit breaker. */
export const LABELS = ['a', 'b', 'c', 'd', 'e', 'f']
export const OUTAGE_OPTIONS = { attempts: 3, concurrency: LABELS.length }

export class Refused extends Error {}

export type Depot = ReturnType<typeof defineDepot>
export type Plan = keyof ReturnType<typeof definePlans>
type Effect = (name: string) => unknown

/**
 * A fourth application in the test data. It uses the features that `e9567fdc` added, and has runs whose replay depends on
 * the order of their steps. As in `defineShop`, `effect` stands for a call to another service, and may throw or hang.
 */
export function defineDepot(dure: Dure, effect: Effect, isPatched: () => boolean = () => true) {
  const scans = dure.queue<string, string>('scans')
  const define = (name: string) =>
    dure.saga(
      name,
      (steps, plan: Plan): Promise<string> => definePlans(dure, steps, effect, isPatched)[plan](),
      { undoOn: [Refused] },
    )
  return {
    /** No worker of this saga was running when the process was killed. */
    delivery: define('delivery'),
    /** The same saga, with runs that were in the memory of a worker. */
    courier: define('courier'),
    scans,
    scan: () =>
      scans.work(async ({ data }) => {
        await effect(`scan ${data}`)
        return `${data} scanned`
      }),
    labels: dure.queue<string, string>('labels'),
    stickers: dure.queue<string, string>('stickers'),
    departures: dure.topic<string>('departures', { key: (label) => label }),
    chores: dure.queue<string | undefined, string>('Depot.chores:daily'),
    routes: dure.eventStore('routes', {
      initial: [] as readonly string[],
      evolve: (stops, event: { type: 'added'; stop: string }) => [...stops, event.stop],
    }),
  }
}

function definePlans(dure: Dure, steps: Steps, effect: Effect, isPatched: () => boolean) {
  const handler = async ({ key }: { readonly key: string }) => void (await effect(key))
  const step = (name: string, options?: { readonly attempts?: number; readonly backoffMs?: number }) =>
    steps.step(name, async (call) => handler(call).then(() => `${name} done`), {
      undo: ({ key, result }) => effect(`undo ${key}: ${result}`),
      timeoutMs: HOUR_MS,
      ...options,
    })
  const receive = (name: string, sentAs = name) => steps.receive<string>(name, { sentAs })
  const sleep = async (delayMs: number) => {
    await step('load')
    await steps.sleep('wait', delayMs)
    return step('unload')
  }
  const payment = async (deadlineMs: number) => {
    const { value } = await steps.race('answer', {
      paid: async () => `${await receive('paid')}, ${await step('receipt')}`,
      late: () => steps.sleep('deadline', deadlineMs).then(() => step('return')),
    })
    return value
  }
  /** Runs branches in parallel, and returns their results in the order in which they ended. */
  const inOrder = async (...branches: Promise<string>[]) => {
    const results: string[] = []
    await Promise.all(branches.map(async (branch) => results.push(await branch)))
    return results.join(', ')
  }
  // Its jobs run one at a time, so the first has succeeded when the second fails.
  const parcels = [`${steps.id} intact`, `${steps.id} torn`]
  const scans = dure.queue<string, string>('scans')
  const scanOptions = { name: 'barcode', attempts: 1 }

  return {
    'short sleep': () => sleep(IN_MEMORY_MS),
    'ended sleep': () => sleep(ENDED_MS),
    'long sleep': () => sleep(HOUR_MS),
    'passed sleep': async () => `${await sleep(1)}, ${await receive('go')}`,

    'short race': () => payment(IN_MEMORY_MS),
    'ended race': () => payment(ENDED_MS),
    'long race': () => payment(HOUR_MS),
    /** Races in a loop that share one deadline. */
    async auction() {
      const deadline = steps.sleep('deadline', HOUR_MS)
      const bids: string[] = []
      for (let round = 1; ; round++) {
        const { name, value } = await steps.race(`round ${round}`, {
          bid: () => receive(`bid ${round}`, 'bid'),
          closed: () => deadline,
        })
        if (name === 'closed') return bids.join(', ')
        bids.push(`${value} in round ${round}`)
        await step(`accept ${round}`)
      }
    },
    /** Races in a loop, each with its own timer. */
    async reminders() {
      for (const [round, delayMs] of [1, ENDED_MS, HOUR_MS].entries()) {
        const { name, value } = await steps.race(`round ${round}`, {
          reply: () => receive(`reply ${round}`, 'reply'),
          silence: () => steps.sleep(`pause ${round}`, delayMs),
        })
        if (name === 'reply') return `${value} in round ${round}`
        await step(`remind ${round}`)
      }
      return 'no reply'
    },
    /** If `signed` loses, the signature that it has received is received again after the race. */
    async contract() {
      const { name, value } = await steps.race('decision', {
        signed: async () => `${await receive('first', 'signature')} and ${await receive('witness')}`,
        withdrawn: () => receive('withdrawal'),
      })
      if (name === 'signed') return value
      await receive('go')
      return `${value}, after ${await receive('unused', 'signature')}`
    },
    /** The steps end in the opposite order to that in which they begin. */
    async 'parallel steps'() {
      const [slow, quick] = [step('slow'), step('quick')]
      const [first, order] = await Promise.all([Promise.race([slow, quick]), inOrder(slow, quick)])
      await receive('go')
      await step(`after ${first}`)
      return order
    },
    'parallel waits': () =>
      inOrder(
        steps.sleep('long', HOUR_MS).then(() => step('third')),
        steps.sleep('ended', ENDED_MS).then(() => step('second')),
        receive('note').then((note) => step(note)),
      ),
    async 'parallel attempts'() {
      const results = await Promise.all([
        step('hanging'),
        step('failing', { backoffMs: IN_MEMORY_MS }),
        step('quick'),
      ])
      return results.join(', ')
    },
    'short retry': () => step('failing', { backoffMs: IN_MEMORY_MS }),
    async 'short receive'() {
      await step('load')
      return steps.receive<string>('note', { waitMs: IN_MEMORY_MS }).catch((error) => error.code)
    },

    outage: async () => `${await step('load')}, ${await step('failing', { attempts: 2, backoffMs: 1 })}`,
    'single attempt': async () => `${await step('load')}, ${await step('failing', { attempts: 1 })}`,
    async 'outage in a race'() {
      const { name } = await steps.race('campaign', {
        mailed: () => step('failing', { attempts: 2, backoffMs: 1 }),
        unsubscribed: () => receive('unsubscribe'),
      })
      return name
    },
    async cleanup() {
      await step('pay')
      try {
        return await step('failing', { attempts: 1 })
      } catch (error) {
        await steps.step('apologize', handler)
        throw error
      }
    },
    async refusal() {
      await step('load')
      await steps.step('notify', handler)
      const fee = await steps.step('fee', async (call) => {
        await handler(call)
        await dure.transact((tx) => tx.confirm(call, { result: `fee of ${call.key}` }))
        return `fee of ${call.key}`
      })
      await steps.step('customs', handler)
      return `${fee}, ${await receive('go')}`
    },
    async patch() {
      const checked = isPatched() && (await steps.patched('check')) ? await step('check') : 'not checked'
      await step('load')
      return `${checked}, ${await receive('go')}`
    },

    'fan-out': async () => (await steps.jobs('scan', scans, parcels, scanOptions)).join(', '),
    async 'settled fan-out'() {
      const outcomes = await steps.jobs('scan', scans, parcels, { ...scanOptions, allSettled: true })
      return `${outcomes.map(({ status }) => status).join(', ')}, ${await receive('go')}`
    },
    'caught fan-out': () =>
      steps.jobs('scan', scans, parcels, scanOptions).then(
        () => 'scanned',
        (error) => error.code,
      ),
    async 'compensated fan-out'() {
      const undo = ({ key }: { readonly key: string }) => effect(`undo ${key}`)
      const results = await steps.jobs('scan', scans, parcels, { ...scanOptions, undo }).catch((error) => {
        throw error.code === 'step-failed' ? new Refused('a parcel is torn') : error
      })
      return results.join(', ')
    },
  } satisfies Record<string, () => Promise<string>>
}
