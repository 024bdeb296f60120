import { Hono } from 'hono'
import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { text } from '../../foundation/bytes.ts'
import { participant } from '../../integrations/hono.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { undoAlways } from '../saga/testing/undo-always.ts'
import { holdHeaders } from './hold-handler.ts'
import type { Reserving } from './reservations.ts'

const STOCK = 'http://stock.test/'
const keepMs = 600_000
const hold = (parts: Reserving) => parts.try(STOCK)
const holdAndFail = (parts: Reserving) => hold(parts).then(() => Promise.reject(new Error('no money')))

interface Scene extends Processes {
  readonly dure: Dure
  readonly logger: ReturnType<typeof recordingLogger>
  /** The phases whose handlers have run. */
  readonly applied: string[]
  /** Sends a request for one fixed hold, and returns the status. */
  send(phase: string, retention: string): Promise<number>
  network(phase: string, deliver: () => Promise<Response>): Promise<Response>
}

function withParticipant(run: (scene: Scene) => Promise<void>): Promise<void> {
  const app = new Hono()
  let scene: Scene
  return inVirtualTime(
    (processes) => {
      const logger = recordingLogger()
      const { dure } = processes.start({ logger })
      const applied: string[] = []
      const apply = (phase: string) => () => applied.push(phase)
      app.post(
        '/',
        participant(dure, { try: apply('try'), confirm: apply('confirm'), cancel: apply('cancel') }),
      )
      const send: Scene['send'] = async (phase, retention) => {
        const headers = { 'dure-hold': 'h', 'dure-phase': phase, 'dure-retention': retention }
        return (await app.request(STOCK, { method: 'POST', headers })).status
      }
      scene = { ...processes, dure, logger, applied, send, network: (_, deliver) => deliver() }
      return run(scene)
    },
    (url, init) =>
      scene.network(new Headers(init.headers).get(holdHeaders.phase)!, async () => app.request(url, init)),
  )
}

const keysOf = ({ store }: Dure): Promise<string[]> =>
  Array.fromAsync(store.range({ from: Uint8Array.of(0) }), ({ key }) => text(key))

test('no row remains of a reservation with keepMs, or of the saga that made it', () =>
  withParticipant(async ({ dure, sleep, applied }) => {
    const order = dure.saga(
      'order',
      (steps, body: 'hold' | 'fail') =>
        steps.step(
          'stock',
          () => dure.reserve(`r-${steps.id}`, body === 'hold' ? hold : holdAndFail, { keepMs }),
          { attempts: 1 },
        ),
      { ...undoAlways, keepMs },
    )
    await using _worker = await order.work()
    const round = async (name: string): Promise<string[]> => {
      await (await order.start('hold', { id: `${name}-1` })).result()
      await expect((await order.start('fail', { id: `${name}-2` })).result()).rejects.toThrow('no money')
      await sleep(keepMs + 20_000)
      return keysOf(dure)
    }
    const remaining = await round('first')
    expect(applied).toEqual(['try', 'confirm', 'try', 'cancel'])
    expect(remaining.filter((key) => key.includes('first'))).toEqual([])
    expect(await round('second')).toHaveLength(remaining.length)
  }))

test('each reservation is remembered for its own period', () =>
  withParticipant(async ({ dure, sleep, applied }) => {
    for (const [delayMs, count] of [
      [0, 4],
      [keepMs - 1_000, 4],
      [20_000, 6],
    ] as const) {
      await sleep(delayMs)
      await dure.reserve('long', hold)
      await dure.reserve('short', hold, { keepMs })
      expect(applied).toHaveLength(count)
    }
    expect((await keysOf(dure)).filter((key) => key.startsWith('dure-holds\0long'))).toHaveLength(1)
  }))

test.for(
  ['confirm', 'cancel'].flatMap((phase) => [
    [phase, 'request'],
    [phase, 'response'],
  ]),
)('a %s whose %s is lost before an outage longer than keepMs applies once, and ends', ([decision, lost]) =>
  withParticipant(async (scene) => {
    const { dure, sleep, applied, network, logger } = scene
    let requests = 0
    scene.network = async (phase, deliver) => {
      if (phase === 'try') return deliver()
      if (++requests === 1 && lost === 'response') await deliver()
      return new Response(null, { status: 503 })
    }
    await Promise.allSettled([dure.reserve('o-1', decision === 'confirm' ? hold : holdAndFail, { keepMs })])
    await sleep(2 * keepMs)
    scene.network = network
    await sleep(2 * keepMs)
    expect(applied).toEqual(['try', decision])
    expect((await keysOf(dure)).filter((key) => key.includes('o-1'))).toEqual([])
    expect(logger.events().includes('hold-expired')).toBe(decision === 'confirm' && lost === 'response')
  }),
)

test.for([-3_600_000, 0, 3_600_000])(
  'a try is refused at any time after its cancel, with a clock skew of %i ms',
  (skewMs) =>
    withParticipant(async ({ send, sleep, runtime, applied }) => {
      const retention = `keep=${keepMs}, until=${Math.ceil(runtime.clock.wallMs()) + 480_000 + skewMs}`
      expect(await send('cancel', retention)).toBe(200)
      for (let minute = 0; minute < 80; minute++) {
        expect(await send('try', retention)).toBe(409)
        await sleep(60_000)
      }
      expect(applied).toEqual([])
    }),
)

test('a confirm without a hold is an error while its record cannot have expired', () =>
  withParticipant(async ({ send, runtime }) => {
    expect(await send('confirm', `keep=${keepMs}, until=${Math.ceil(runtime.clock.wallMs()) + 1_000}`)).toBe(
      409,
    )
  }))

test('an unsafe period is refused by the caller and by the participant', () =>
  withParticipant(async ({ dure, send, applied }) => {
    for (const keepMs of [0, 269_999, Number.NaN, Infinity, 1e15, '600000' as never, null as never])
      await expect(dure.reserve('o-1', hold, { keepMs })).rejects.toThrow('from 270000')
    await expect(dure.reserve('o-1', hold, { keepMs, timeoutMs: keepMs })).rejects.toThrow('from 840000')
    for (const header of ['soon', 'keep=600000', 'keep=1, until=1', 'keep=99999999999999, until=1'])
      expect(await send('try', header)).toBe(400)
    expect(applied).toEqual([])
    await dure.reserve('o-1', hold, { keepMs: 270_000 })
  }))
