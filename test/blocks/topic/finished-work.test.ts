import { expect, test } from 'vitest'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'
import { readRuns } from '../../../src/blocks/schedule/schedule-rows.ts'
import { HOUR, MINUTE, range } from '../../support/virtual-dure.ts'

/** Starts processes whose store is down between the second second and `untilMs`. The later ones notice its return later. */
function withOutage({ start, sleep }: Processes, count: number, untilMs: number) {
  return range(count).map((at) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const outage = withOutages(store)
    void sleep(2_000).then(() => (outage.isDown = true))
    void sleep(untilMs + (count - 1 - at) * 1_500).then(() => (outage.isDown = false))
    return dure
  })
}

const cases = [1, 3].flatMap((processes) =>
  [
    { handlerMs: 2_000, untilMs: 14_000 },
    { handlerMs: 12_000, untilMs: 14_000 },
    { handlerMs: 19_000, untilMs: 14_000 },
    { handlerMs: 2_000, untilMs: 10 * MINUTE },
  ].map((each) => ({ processes, ...each })),
)

test.for(cases)('an event that finishes around an outage of the store runs once: %j', (incident) =>
  inVirtualTime(async (processes) => {
    const runs = range(40).map(() => 0)
    const topics = withOutage(processes, incident.processes, incident.untilMs).map((dure) =>
      dure.topic<number>('mails', { key: (number) => `k${number % 20}` }),
    )
    const send = ({ data }: { readonly data: number }) => {
      runs[data]!++
      return processes.sleep(incident.handlerMs)
    }
    for (const topic of topics) await topic.subscribe('send', send, { concurrency: 20 })
    await processes.sleep(1_000)
    await Promise.all(runs.map((_, number) => topics[0]!.publish(number)))
    await processes.sleep(incident.untilMs + 2 * MINUTE)
    expect(runs).toEqual(runs.map(() => 1))
    expect(await topics[0]!.groups()).toMatchObject([{ events: 0 }])
  }),
)

test('a replayed dead letter that finishes in an outage runs once', () =>
  inVirtualTime(async (processes) => {
    const topic = withOutage(processes, 1, MINUTE)[0]!.topic('mails')
    let runs = 0
    const send = () => (++runs === 1 ? Promise.reject(new Error('503')) : processes.sleep(2_000))
    await topic.subscribe('send', send, { attempts: 1 })
    await topic.publish(1)
    await processes.sleep(1_000)
    for await (const letter of topic.deadLetters('send')) await letter.replay()
    await processes.sleep(2 * MINUTE)
    expect([runs, await Array.fromAsync(topic.deadLetters('send'))]).toEqual([2, []])
    expect(await topic.groups()).toMatchObject([{ events: 0 }])
  }))

test.for(cases)('a scheduled run that finishes around an outage of the store runs once: %j', (incident) =>
  inVirtualTime(async (processes) => {
    const dures = withOutage(processes, incident.processes, incident.untilMs)
    const ids: string[] = []
    const run = ({ id }: { readonly id: string }) => {
      ids.push(id)
      return processes.sleep(incident.handlerMs)
    }
    for (const dure of dures) dure.schedule('digest', { everyMs: 1_000 }, run)
    await processes.sleep(incident.untilMs + MINUTE)
    expect(ids.length).toBeGreaterThan(2)
    expect(ids).toEqual([...new Set(ids)])
  }),
)

test('a reconciliation that finishes in an outage is recorded', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, MINUTE)[0]!
    const target = new Map<string, number>()
    const schedule = dure.reconcile(
      'stock',
      { everyMs: 1_000 },
      {
        source: () => [{ key: 'tea', value: 1 }],
        target: () => [...target].map(([key, value]) => ({ key, value })),
        mend: ({ key, source }) => target.set(key, source!),
        settleMs: 2_000,
      },
    )
    await processes.sleep(MINUTE + 10_000)
    await schedule.close()
    expect((await readRuns(dure.store, 'stock')).at(-1)?.result).toContain('"mended":1')
  }))

test('a handler that may have returned because of its aborted signal runs again', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, 14_000)[0]!
    const finished: string[] = []
    const started: string[] = []
    const handler = async ({ id, signal }: { readonly id: string; readonly signal: AbortSignal }) => {
      started.push(id)
      await processes.sleep(12_000)
      if (!signal.aborted) finished.push(id)
    }
    await dure.topic('mails').subscribe('send', handler)
    await dure.topic('mails').publish(1)
    dure.schedule('digest', { everyMs: 1_000 }, handler)
    await processes.sleep(MINUTE)
    expect(finished).toEqual(expect.arrayContaining(started.slice(0, 2)))
  }))

test('a process that was cut off changes nothing once another has taken over', () =>
  inVirtualTime(async (processes) => {
    const cutOff = withOutage(processes, 1, MINUTE)[0]!
    await cutOff.topic('mails').subscribe('send', () => processes.sleep(3_000))
    await cutOff.topic('mails').publish(1)
    cutOff.schedule('digest', { everyMs: 1_000 }, () => processes.sleep(3_000).then(() => 'first'))
    await processes.sleep(3_000)
    const { dure } = processes.start({ logger: recordingLogger() })
    await dure.topic('mails').subscribe('send', () => Promise.reject(new Error('503')), { attempts: 1 })
    dure.schedule('digest', { everyMs: 1_000 }, () => processes.sleep(10_000).then(() => 'second'))
    await processes.sleep(2 * MINUTE)
    expect(await Array.fromAsync(dure.topic('mails').deadLetters('send'))).toHaveLength(1)
    expect(new Set((await readRuns(dure.store, 'digest')).map(({ result }) => result))).toEqual(
      new Set(['second']),
    )
  }))

test('an outcome that cannot be stored does not hold up a shutdown', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, HOUR)[0]!
    const subscription = await dure.topic('mails').subscribe('send', () => processes.sleep(3_000))
    await dure.topic('mails').publish(1)
    const schedule = dure.schedule('digest', { everyMs: 1_000 }, () => processes.sleep(3_000))
    await processes.sleep(MINUTE)
    const closed = Promise.all([subscription.close(), schedule.close()]).then(() => 'closed')
    expect(await Promise.race([closed, processes.sleep(10_000)])).toBe('closed')
  }))
