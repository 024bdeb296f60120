import { expect, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import type { TestProcess } from '../../proof/test-dure/test-process.ts'
import { withProcesses } from '../../proof/test-dure/testing/with-processes.ts'
import { inVirtualTime } from './testing/in-virtual-time.ts'
import { recordingLogger } from './testing/recording-logger.ts'

test('an outage is logged when it starts and when it ends, and health() shows it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const grants = vi.spyOn(dure.store, 'lease')
    const worker = await dure.queue('mails').work(() => {})
    await sleep(1_000)
    const running = {
      isHealthy: true,
      connection: { state: 'up' },
      workers: [{ kind: 'queue', name: 'mails', state: 'running' }],
    }
    expect(await dure.health()).toMatchObject(running)

    const down = new DureError('unavailable', 'postgres://app:S3CRET@db/shop refused the connection')
    const lease = await grants.mock.results[0]!.value
    const spies = (['get', 'cursor', 'commit', 'lease'] as const).map((call) =>
      vi.spyOn(dure.store, call).mockRejectedValue(down),
    )
    // Release the lease, as a real outage would. An idle worker makes no store calls, so it notices the outage only by
    // losing its lease.
    await lease.release()
    await sleep(30_000)
    const error = 'postgres://app:***@db/shop refused the connection'
    expect(await dure.health()).toMatchObject({
      isHealthy: false,
      connection: { state: 'down', error },
      workers: [{ state: 'retrying', error }],
    })

    for (const spy of spies) spy.mockRestore()
    await sleep(8_000)
    expect(await dure.health()).toMatchObject(running)
    expect(logger.entries).toMatchObject([
      { event: 'retrying', where: 'queue mails', err: { message: error, code: 'unavailable' } },
      { event: 'session-lost' },
      { event: 'recovered', where: 'queue mails' },
    ])
    await worker[Symbol.asyncDispose]()
    await dure.close()
    expect(await dure.health()).toMatchObject({
      isHealthy: false,
      connection: { state: 'closed' },
      workers: [],
    })
    expect(logger.entries).toHaveLength(3)
  }))

test('a logger or a hook that throws does not stop a worker', () =>
  inVirtualTime(async ({ start }) => {
    const fail = vi.fn((): never => {
      throw new Error('disk full')
    })
    const queue = start({ logger: { warn: fail, error: fail } }).dure.queue('mails')
    await using _worker = await queue.work(fail, { attempts: 2, onError: fail, onTrouble: fail })
    await expect((await queue.add(1)).result()).rejects.toMatchObject({ code: 'job-failed' })
    expect(fail).toHaveBeenCalledWith(
      expect.objectContaining({ event: 'hook-failed' }),
      'queue mails: onError threw: disk full',
    )
  }))

test('a blocked event loop is reported as such', () =>
  inVirtualTime(async ({ runtime, sleep }) => {
    let blockedMs = 0
    const clock = { ...runtime.clock, monotonicMs: () => runtime.clock.monotonicMs() + blockedMs }
    const store = new ReferenceStore(new ReferenceModel({ nowMs: clock.monotonicMs, timer: runtime.timer }))
    const logger = recordingLogger()
    await using dure = new Dure(store, { ...runtime, clock }, { logger })
    await dure.lock('a', () => sleep(60_000))
    expect(logger.entries).toEqual([])
    blockedMs = 15_000
    await sleep(1_000)
    expect(logger.entries).toMatchObject([{ event: 'event-loop-blocked', blockedMs: 15_000 }])
  }))

test.for([0, 3_000])('a lost lease names the event loop only if it was busy: blocks of %i ms', (blockMs) =>
  inVirtualTime(async ({ runtime, sleep }) => {
    let blockedMs = 0
    const clock = { ...runtime.clock, monotonicMs: () => runtime.clock.monotonicMs() + blockedMs }
    const nowMs = () => runtime.clock.monotonicMs()
    const store = new ReferenceStore(new ReferenceModel({ nowMs, timer: runtime.timer }))
    const grants = vi.spyOn(store, 'lease')
    const logger = recordingLogger()
    await using dure = new Dure(store, { ...runtime, clock }, { logger })
    await using _worker = await dure.queue('mails').work(() => {})
    for (let blocks = 0; blocks < 3; blocks++) {
      blockedMs += blockMs
      await sleep(1_000)
    }
    await (await grants.mock.results[0]!.value).release()
    await sleep(5_000)
    expect(logger.entries).toMatchObject([{ event: 'session-lost' }])
    expect(logger.entries[0]!.message.includes('its event loop was busy')).toBe(blockMs > 0)
  }),
)

test.for([
  ['up', 'the process was blocked', (process: TestProcess) => process.compute(2_000)],
  ['down', 'the store was silent', (process: TestProcess) => process.sleep(2_000)],
] as const)('the store is %s if the probe has timed out because %s', ([state, , wait]) =>
  withProcesses(async (processes) => {
    const { dure, process } = processes.start()
    vi.spyOn(dure.store, 'get').mockImplementationOnce(async () => {
      await wait(process)
      throw new DureError('timeout', 'the store did not respond')
    })
    const checking = dure.health()
    await processes.sleep(3_000)
    expect((await checking).connection.state).toBe(state)
  }),
)
