import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { holdHeaders } from './hold-handler.ts'
import type { Reserving } from './reservations.ts'

const GOOD = 'http://good.test/'
const FULL = 'http://full.test/'
const DOWN = 'http://down.test/'
const HUNG = 'http://hung.test/'
/** Down for the first 20 seconds. */
const RESTARTING = 'http://restarting.test/'

interface Scene extends Processes {
  readonly dure: Dure
  readonly requests: { readonly call: string; readonly key: string | null }[]
  hanging: number
  elapsedMs(): number
}

function withParticipants(run: (scene: Scene) => Promise<void>): Promise<void> {
  let scene: Scene
  return inVirtualTime(
    (processes) => {
      const { clock } = processes.runtime
      const startMs = clock.monotonicMs()
      const elapsedMs = () => clock.monotonicMs() - startMs
      scene = { ...processes, dure: processes.start().dure, requests: [], hanging: 0, elapsedMs }
      return run(scene)
    },
    async (url, init, timeoutMs) => {
      const headers = new Headers(init.headers)
      const phase = headers.get(holdHeaders.phase)
      scene.requests.push({ call: `${phase} ${url}`, key: headers.get(holdHeaders.key) })
      if (url === DOWN || (url === RESTARTING && scene.elapsedMs() < 20_000))
        throw Object.assign(new Error('refused'), { code: 'ECONNREFUSED' })
      if (url !== HUNG) return new Response(null, { status: url === FULL && phase === 'try' ? 409 : 200 })
      scene.hanging++
      await scene.sleep(timeoutMs)
      scene.hanging--
      throw new DOMException('timed out', 'TimeoutError')
    },
  )
}

const countOf = ({ requests }: Scene, wanted: string): number =>
  requests.filter(({ call }) => call === wanted).length

type Bodies = Record<string, (parts: Reserving, scene: Scene) => unknown>

const unhandled: Bodies = {
  'in a returned array': (parts) => [parts.try(FULL)],
  'before the function returns': (parts, { sleep }) => {
    void parts.try(FULL)
    return sleep(1_000)
  },
  'behind then and finally': (parts, { sleep }) => {
    void parts.try(FULL).then(String).finally(String)
    return sleep(1_000)
  },
  'of the alternative': (parts) => void parts.try(FULL).catch(() => parts.try(FULL)),
  'of a chained try': (parts) => void parts.try(GOOD).then(() => parts.try(FULL)),
  'in an async callback': (parts) => void Promise.allSettled([FULL].map(async (url) => await parts.try(url))),
  'beside a hung try': (parts) => [parts.try(HUNG), parts.try(FULL)],
}

test.for(Object.entries(unhandled))('an unawaited refusal %s cancels the reservation', ([, body]) =>
  withParticipants(async (scene) => {
    const reserved = scene.dure.reserve('o-1', async (parts) => {
      await parts.try(GOOD)
      await body(parts, scene)
    })
    const [outcome] = await Promise.allSettled([reserved, scene.sleep(5_000)])
    expect(outcome).toMatchObject({ reason: { code: 'not-acquired' } })
    expect(countOf(scene, `cancel ${GOOD}`)).toBe(countOf(scene, `try ${GOOD}`))
  }),
)

const handled: Bodies = {
  'an unawaited catch': (parts) => void parts.try(FULL).catch(() => parts.try(GOOD)),
  'Promise.allSettled': (parts) => Promise.allSettled([parts.try(FULL), parts.try(GOOD)]),
  'a later await': async (parts, { sleep }) => {
    const first = parts.try(FULL)
    await sleep(1_000)
    try {
      await first
    } catch {
      await parts.try(GOOD)
    }
  },
}

test.for(Object.entries(handled))('%s handles a refusal', ([, body]) =>
  withParticipants(async (scene) => {
    await scene.dure.reserve('o-1', (parts) => body(parts, scene))
    expect([countOf(scene, `confirm ${GOOD}`), countOf(scene, `cancel ${FULL}`)]).toEqual([1, 1])
  }),
)

test.for([
  [DOWN, undefined, 3_000],
  [HUNG, undefined, 11_000],
  [HUNG, 1_000, 2_000],
] as const)(
  'the alternative to %s with timeoutMs %s is confirmed within %i ms',
  ([url, timeoutMs, limitMs]) =>
    withParticipants(async (scene) => {
      await scene.dure.reserve('o-1', (parts) =>
        parts.try(url, {}, { timeoutMs }).catch(() => parts.try(GOOD)),
      )
      expect(scene.elapsedMs()).toBeLessThan(limitMs)
      expect(countOf(scene, `confirm ${GOOD}`)).toBe(1)
      await scene.sleep(60_000)
      expect(countOf(scene, `cancel ${url}`) > 1, 'the cancellation is retried').toBe(url === HUNG)
    }),
)

test('the alternative to a hung participant gets its turn in a short reservation', () =>
  withParticipants(async (scene) => {
    await scene.dure.reserve('o-1', (parts) => parts.try(HUNG).catch(() => parts.try(GOOD)), {
      timeoutMs: 5_000,
    })
    expect(countOf(scene, `confirm ${GOOD}`)).toBe(1)
  }))

test('a try without an alternative waits for a participant that restarts', () =>
  withParticipants(async (scene) => {
    await scene.dure.reserve('o-1', (parts) => parts.try(RESTARTING))
    expect(countOf(scene, `confirm ${RESTARTING}`)).toBe(1)
  }))

test('a hung participant delays no other reservation, and gets a bounded number of retries at once', () =>
  withParticipants(async (scene) => {
    const { dure, sleep, elapsedMs } = scene
    const hang = (id: number) => dure.reserve(`bad-${id}`, (parts) => parts.try(HUNG), { timeoutMs: 8_000 })
    await Promise.allSettled(Array.from({ length: 60 }, (_, id) => hang(id)))
    for (const hanging of [60, 32]) {
      await sleep(7_000)
      const startMs = elapsedMs()
      await dure.reserve(`good-${hanging}`, (parts) => parts.try(GOOD))
      expect(elapsedMs() - startMs).toBeLessThan(500)
      expect(scene.hanging).toBe(hanging)
    }
  }))

test('an id that is reused after its retention gets a new hold', () =>
  withParticipants(async ({ dure, advanceClock, sleep, requests }) => {
    await dure.reserve('o-1', (parts) => parts.try(GOOD))
    advanceClock(8 * 24 * 3_600_000)
    await sleep(2 * 3_600_000)
    await dure.reserve('o-1', (parts) => parts.try(GOOD))
    expect(requests).toHaveLength(4)
    expect(new Set(requests.map(({ key }) => key)).size).toBe(2)
  }))
