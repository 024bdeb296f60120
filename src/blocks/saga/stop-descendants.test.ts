import { expect, test } from 'vitest'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Steps } from './steps.ts'

const MINUTE_MS = 60_000
const detached = { ifAbandoned: 'continue' } as const

type Work = 'child' | 'jobs' | 'grandchild' | 'jobs of a child'

/** An account starts work that outlives its first generation, and has an effect after ten minutes. */
async function account({ start }: Processes, work: Work, rest: (steps: Steps) => Promise<unknown>) {
  const { dure } = start({ logger: recordingLogger() })
  const effects: string[] = []
  const mails = dure.queue<number>('mails')
  const dunning = dure.saga('dunning', async (steps) => {
    await steps.sleep('wait', 10 * MINUTE_MS)
    await steps.step('remind', () => void effects.push('reminder'))
  })
  const leave = (steps: Steps, work: () => Promise<unknown>) =>
    steps.race('in time', { work, late: () => steps.sleep('deadline', 1_000) })
  const child = (steps: Steps) => leave(steps, () => steps.call('d'.repeat(380), dunning, null, detached))
  const jobs = (steps: Steps) =>
    leave(steps, () => steps.jobs('mail', mails, [1, 2], { ...detached, delayMs: 10 * MINUTE_MS }))
  const invoice = dure.saga('invoice', (steps) => (work === 'grandchild' ? child : jobs)(steps), {
    keepMs: MINUTE_MS,
  })
  const saga = dure.saga('account', async (steps, isNew: boolean) => {
    if (!isNew) return steps.receive('never')
    await (work === 'child'
      ? child(steps)
      : work === 'jobs'
        ? jobs(steps)
        : steps.call('bill', invoice, null))
    return rest(steps)
  })
  await Promise.all([
    dunning.work(),
    invoice.work(),
    saga.work(),
    mails.work(() => void effects.push('mail')),
  ])
  return { dure, saga, invoice, effects }
}

const rests = {
  waits: (steps: Steps) => steps.receive('never'),
  'has continued as new': (steps: Steps) => steps.continueAsNew(false),
  'has completed': async () => {},
}
const works: readonly Work[] = ['child', 'jobs', 'grandchild', 'jobs of a child']

test.each(
  works.flatMap((work) =>
    Object.entries(rests).flatMap(([state, rest]) =>
      [false, true].map((isInTx) => ({ work, state, rest, isInTx })),
    ),
  ),
)('stopping a run that $state reaches its $work (in a transaction: $isInTx)', ({ work, rest, isInTx }) =>
  inVirtualTime(async (processes) => {
    const { dure, saga, effects } = await account(processes, work, rest)
    const run = await saga.start(true, { id: 'a' })
    await processes.sleep(10_000)
    if (isInTx) await dure.transact((tx) => run.stop('closed', { tx }))
    else expect(await run.stop('closed')).toBe(true)
    await processes.sleep(1_000)
    expect(await run.stop()).toBe(false)
    expect((await run.state())?.state).toBe(rest === rests['has completed'] ? 'done' : 'stopped')
    await processes.sleep(11 * MINUTE_MS)
    expect(effects).toEqual([])
  }),
)

test.each<[Work, string]>([
  ['grandchild', 'a'],
  ['jobs of a child', 'a'],
  ['child', 'a'.repeat(200)],
])('a stop finds the %s of expired runs and truncated ids, and spares other runs', (work, id) =>
  inVirtualTime(async (processes) => {
    const { saga, invoice, effects } = await account(processes, work, rests['has continued as new'])
    const run = await saga.start(true, { id })
    await saga.start(true, { id: `${id}/other` })
    await processes.sleep(5 * MINUTE_MS)
    expect(await invoice.get(`${id}/bill`).state()).toBeUndefined()
    await run.stop()
    await processes.sleep(6 * MINUTE_MS)
    expect(effects).toEqual(work === 'jobs of a child' ? ['mail', 'mail'] : ['reminder'])
  }),
)

test('the workers of an ended run stop its descendants if the caller has no role for them', () =>
  inVirtualTime(async (processes) => {
    const { saga, effects } = await account(processes, 'grandchild', rests['has completed'])
    await (await saga.start(true, { id: 'a' })).result()
    const { dure, store } = processes.start()
    const range = store.range.bind(store)
    store.range = (keys, options) => {
      if (text(keys.from).includes('invoice')) throw new DureError('forbidden', 'no role')
      return range(keys, options)
    }
    expect(
      await dure
        .saga('account', () => {})
        .get('a')
        .stop(),
    ).toBe(false)
    await processes.sleep(11 * MINUTE_MS)
    expect(effects).toEqual([])
  }))
