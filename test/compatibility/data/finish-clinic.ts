import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { Dure, type KeyHandle, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { type Clinic, defineClinic } from './clinic.ts'
import { all } from './finish-shop.ts'
import { WRITTEN_AT_MS } from './shop.ts'

/** How long work that is paused or over its limit gets to start by mistake. */
const QUIET_MS = 500

/** Finishes the work that `writeClinic` left, five minutes later. The caller closes the returned client, which closes `store`. */
export async function finishClinic(store: KeyValueStore): Promise<Dure> {
  const shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const dure = new Dure(store, {
    ...nodeTime,
    clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs },
  })
  const effects: string[] = []
  const admission = Promise.withResolvers<void>()
  const clinic = defineClinic(dure, (name) => {
    effects.push(name)
    return name === 'treatment/first/admit' && admission.promise
  })
  await Promise.all([
    finishReferrals(clinic),
    finishReminders(clinic),
    finishRuns(clinic, effects, admission.resolve),
  ])
  return dure
}

async function controlsOf(block: {
  keys(): AsyncIterable<Pick<Awaited<ReturnType<KeyHandle['state']>>, 'key' | 'limits' | 'isPaused'>>
}) {
  const controls = await all(block.keys())
  return Object.fromEntries(controls.map(({ key, limits, isPaused }) => [key, { ...limits, isPaused }]))
}

async function finishReferrals({ referrals }: Clinic): Promise<void> {
  expect(await controlsOf(referrals)).toEqual({
    seen: { isPaused: true },
    unseen: { isPaused: true },
    running: { isPaused: true },
    wide: { concurrency: 3, isPaused: false },
    empty: { concurrency: 2, perSecond: 50, isPaused: true },
  })
  await referrals.add('empty/1')
  const calls: string[] = []
  const callsOf = (key: string) => calls.filter((call) => call.startsWith(`${key}/`))
  const widened = Promise.withResolvers<void>()
  await using _ = await referrals.work(
    async ({ data, key, attempt }) => {
      calls.push(attempt === 1 ? data : `${data}, attempt ${attempt}`)
      if (key === 'wide') await widened.promise
      return data
    },
    { concurrency: 10 },
  )
  const recovered = ['wide/1, attempt 2', 'wide/2, attempt 2', 'wide/3, attempt 2']
  try {
    await eventually(() => calls.length).toEqual(5)
    await sleep(QUIET_MS)
    expect(calls.toSorted()).toEqual(['plain/1', 'plain/2', ...recovered])
  } finally {
    widened.resolve()
  }
  // Only the jobs of the paused keys are left, including the one whose worker was killed.
  await eventually(() => referrals.count()).toMatchObject({ waiting: 9, delayed: 0, running: 0 })
  expect(calls.slice(5).sort()).toEqual(['wide/4', 'wide/5'])

  const paused = ['seen', 'unseen', 'running', 'empty']
  for (const key of paused) await referrals.key(key).resume()
  await eventually(() => referrals.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
  expect([...paused, 'plain'].map(callsOf)).toEqual([
    ['seen/1', 'seen/2', 'seen/3'],
    ['unseen/1', 'unseen/2'],
    ['running/1, attempt 2', 'running/2', 'running/3'],
    ['empty/1'],
    ['plain/1', 'plain/2'],
  ])
  expect(await controlsOf(referrals)).toEqual({
    wide: { concurrency: 3, isPaused: false },
    empty: { concurrency: 2, perSecond: 50, isPaused: false },
  })
}

async function finishReminders({ reminders }: Clinic): Promise<void> {
  expect(await controlsOf(reminders)).toEqual({ slow: { concurrency: 1, perSecond: 0.01, isPaused: false } })
  const calls: string[] = []
  await using _ = await reminders.work(({ data }) => String(calls.push(data)))
  await (await reminders.add('fast/2')).result({ waitMs })
  await sleep(QUIET_MS)
  // Whether `slow/2` may start depends on a TTL, which only some stores count while they are down.
  expect(calls).not.toContain('slow/3')
  await reminders.key('slow').setLimits({ concurrency: 1 })
  await eventually(() => calls.filter((call) => call !== 'fast/2')).toEqual(['slow/2', 'slow/3'])
}

async function finishRuns(
  { treatment, checkup }: Clinic,
  effects: string[],
  admit: () => void,
): Promise<void> {
  expect(await controlsOf(treatment)).toEqual({
    held: { isPaused: true },
    narrow: { concurrency: 1, isPaused: false },
  })
  const resultsOf = (...ids: string[]) => Promise.all(ids.map((id) => treatment.get(id).result({ waitMs })))
  await using _treatments = await treatment.work()
  await using _checkups = await checkup.work()
  try {
    for (const id of ['unanswered', 'new']) await treatment.get(id).send('consent', 'today')
    await eventually(() => effects.length).toEqual(1)
    await sleep(QUIET_MS)
    expect(effects).toEqual(['treatment/first/admit'])
  } finally {
    admit()
  }
  expect(await resultsOf('free', 'first', 'second')).toEqual(['at once', 'in advance', 'in advance'])
  expect(effects.splice(0).sort()).toEqual([
    'treatment/first/admit',
    'treatment/first/treat',
    'treatment/second/admit',
    'treatment/second/treat',
  ])

  await treatment.key('held').resume()
  await checkup.resume()
  expect(await resultsOf('answered', 'unanswered', 'new')).toEqual(['during the pause', 'today', 'today'])
  await checkup.get('yearly').result({ waitMs })
  expect(effects.sort()).toEqual([
    'checkup/yearly/examine',
    'treatment/answered/treat',
    'treatment/new/admit',
    'treatment/new/treat',
    'treatment/unanswered/treat',
  ])
}
