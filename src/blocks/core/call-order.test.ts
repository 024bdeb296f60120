import { expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { combineInCallOrder, inCallOrder } from './call-order.ts'
import { inVirtualTime, type Processes } from './testing/in-virtual-time.ts'

/** Calls of one subject, whose attempts read for 100 ms and then commit for 100 ms. */
function setUp({ start, runtime, sleep }: Processes) {
  const context = { store: start().store, runtime }
  const startMs = runtime.clock.monotonicMs()
  const commits: string[][] = []
  const described = (call: Promise<unknown>): Promise<string> =>
    call
      .then(
        () => 'done',
        ({ code, outcome }: DureError) => `${code} ${outcome}`,
      )
      .then((result) => `${result} at ${Math.round((runtime.clock.monotonicMs() - startMs) / 10) * 10}`)
  const send = (request: string | Promise<string>, options: CallOptions & { tx?: object } = {}) =>
    described(
      combineInCallOrder<string, void>(
        context,
        { subject: 'a', kind: 'send', request, options },
        async (calls) => {
          await sleep(100)
          const taken = [...calls]
          commits.push(taken.map(({ request }) => request))
          await sleep(100)
          for (const call of taken) call.resolve()
        },
      ),
    )
  const alone = (run: (left: CallOptions) => Promise<unknown>, options: CallOptions = {}) =>
    described(inCallOrder(context, { subject: 'a', request: undefined, options }, (_, left) => run(left)))
  return { commits, send, alone }
}

test('a call that times out is failed until an attempt takes it, and the others continue', () =>
  inVirtualTime(async (processes) => {
    const { commits, send } = setUp(processes)
    const calls = [
      send('first'),
      send('waiting', { timeoutMs: 150 }),
      send('reading', { timeoutMs: 250 }),
      send('committing', { timeoutMs: 350 }),
      send('patient'),
    ]
    expect(await Promise.all(calls)).toEqual([
      'done at 200',
      'timeout failed at 150',
      'timeout failed at 250',
      'timeout unknown at 350',
      'done at 400',
    ])
    expect(commits).toEqual([['first'], ['committing', 'patient']])
  }))

test('a signal ends only its own call', () =>
  inVirtualTime(async (processes) => {
    const { commits, send } = setUp(processes)
    const abortedAfter = (delayMs: number): CallOptions => {
      const controller = new AbortController()
      processes.runtime.timer(delayMs, () => controller.abort())
      return { signal: controller.signal }
    }
    const calls = [
      send('first'),
      send('before', { signal: AbortSignal.abort() }),
      send('waiting', abortedAfter(50)),
      send('committing', abortedAfter(350)),
      send('last'),
    ]
    expect(await Promise.all(calls)).toEqual([
      'done at 200',
      'aborted failed at 0',
      'aborted failed at 50',
      'aborted unknown at 350',
      'done at 400',
    ])
    expect(commits).toEqual([['first'], ['committing', 'last']])
  }))

test('a call keeps its position while it is prepared, and its failure does not fail the next', () =>
  inVirtualTime(async (processes) => {
    const { commits, send, alone } = setUp(processes)
    const refuse = () => Promise.reject(new DureError('invalid', 'refused'))
    const slow = processes.sleep(50).then(() => 'slow')
    const calls = [send(slow), send(refuse()), send('quick'), alone(refuse), send('last')]
    expect(await Promise.all(calls)).toEqual([
      'done at 250',
      'invalid failed at 0',
      'done at 250',
      'invalid failed at 250',
      'done at 450',
    ])
    expect(commits).toEqual([['slow', 'quick'], ['last']])
  }))

test('a call that has waited gets the rest of its timeout', () =>
  inVirtualTime(async (processes) => {
    const { send, alone } = setUp(processes)
    const left: number[] = []
    const record = async (options: CallOptions): Promise<void> => {
      left.push(options.timeoutMs!)
      await processes.sleep(100)
      left.push(options.timeoutMs!)
    }
    await Promise.all([send('first'), alone(record, { timeoutMs: 1_000 })])
    expect(left.map((ms) => Math.round(ms / 10) * 10)).toEqual([800, 700])
  }))

test('in an outage, the default timeouts of waiting calls do not add up', () =>
  inVirtualTime(async (processes) => {
    const { alone } = setUp(processes)
    const timeOut = async ({ timeoutMs = 5_000 }: CallOptions): Promise<never> => {
      await processes.sleep(timeoutMs)
      throw new DureError('timeout', 'there was no response')
    }
    const results = await Promise.all([alone(timeOut), alone(timeOut), alone(timeOut)])
    expect(new Set(results)).toEqual(new Set(['timeout failed at 5000']))
  }))

test('a call without timeoutMs does not wait for the longer timeout of an earlier one', () =>
  inVirtualTime(async (processes) => {
    const { alone } = setUp(processes)
    const calls = [
      alone(() => processes.sleep(60_000), { timeoutMs: 60_000 }),
      alone(() => processes.sleep(1)),
    ]
    expect(await Promise.all(calls)).toEqual(['done at 60000', 'timeout failed at 5000'])
  }))

test('while the store answers, a call without timeoutMs waits for up to 30 seconds', () =>
  inVirtualTime(async (processes) => {
    const { alone } = setUp(processes)
    const results = await Promise.all(Array.from({ length: 9 }, () => alone(() => processes.sleep(4_000))))
    expect(results.slice(7)).toEqual(['done at 32000', 'timeout failed at 30000'])
  }))

test('a call in an SQL transaction waits only for those of that transaction', () =>
  inVirtualTime(async (processes) => {
    const { send, alone } = setUp(processes)
    const tx = {}
    const inTransaction = processes
      .sleep(10)
      .then(async () => [await Promise.all([send('a', { tx }), send('b', { tx })])])
    const blocked = alone(() => inTransaction)
    expect(await inTransaction).toEqual([['done at 210', 'done at 410']])
    expect(await blocked).toBe('done at 410')
  }))

test('the time that an earlier call takes to prepare is not silence of the store', () =>
  inVirtualTime(async (processes) => {
    const { send } = setUp(processes)
    const slow = processes.sleep(8_000).then(() => 'slow')
    expect(await Promise.all([send(slow), send('quick')])).toEqual(['done at 8200', 'done at 8200'])
  }))

test('a blocked event loop is not silence of the store', () =>
  inVirtualTime(async (processes) => {
    const { runtime, sleep } = processes
    let blockedMs = 0
    const clock = { ...runtime.clock, monotonicMs: () => runtime.clock.monotonicMs() + blockedMs }
    const { alone } = setUp({ ...processes, runtime: { ...runtime, clock } })
    const timeOut = () =>
      sleep(3_000).then(() => Promise.reject(new DureError('timeout', 'it was read late')))
    const calls = [alone(timeOut), alone(() => sleep(10))]
    await sleep(1_500)
    blockedMs = 6_000
    expect(await Promise.all(calls)).toEqual(['timeout failed at 9000', 'done at 9010'])
  }))

test('an attempt of several slow requests is not silence of the store', () =>
  inVirtualTime(async (processes) => {
    const { alone } = setUp(processes)
    const calls = [alone(() => processes.sleep(8_000)), alone(() => processes.sleep(8_000))]
    expect(await Promise.all(calls)).toEqual(['done at 8000', 'done at 16000'])
  }))
