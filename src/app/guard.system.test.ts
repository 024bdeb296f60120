import { expect, test } from 'vitest'
import { currentCall } from '../blocks/service/call-context.ts'
import { DureError } from '../foundation/errors.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { Dure } from './dure.ts'
import { guard } from './guard.ts'

const fails = (): Promise<number> => Promise.reject(new Error('down'))

test('the result of a guard says whether it is a fallback, and includes the error', async () => {
  let isDown = false
  const price = guard((sku: string) => (isDown ? fails() : sku.length), { fallback: (_, sku) => -sku.length })
  expect(await price('sku-7')).toEqual({ value: 5, isFallback: false })
  isDown = true
  expect(await price('sku-7')).toEqual({ value: -5, isFallback: true, error: new Error('down') })
})

test('an error that isFailure excludes is rethrown, counts as a success, and gets no fallback', async () => {
  const find = guard(() => Promise.reject(new TypeError('no such user')), {
    fallback: () => 'nobody',
    isFailure: (error) => !(error instanceof TypeError),
    callsMin: 1,
  })
  for (let i = 0; i < 5; i++) await expect(find()).rejects.toThrow('no such user')
})

test('repeated failures open the circuit breaker, which then rejects calls at once', async () => {
  const states: string[] = []
  let calls = 0
  const fetchPrice = (): Promise<number> => {
    calls++
    return fails()
  }
  const price = guard(fetchPrice, { callsMin: 5, onBreaker: (state) => states.push(state) })
  for (let i = 0; i < 5; i++) await expect(price()).rejects.toThrow('down')
  const refused = {
    code: 'unavailable',
    message: 'fetchPrice failed too often: its circuit breaker is open for another 5 s',
  }
  await expect(price()).rejects.toMatchObject(refused)
  expect([calls, states]).toEqual([5, ['open']])
})

test('a function that never returns times out, and its signal is aborted', async () => {
  let told: unknown
  const hang = guard(
    () =>
      new Promise<void>(() => {
        const { signal } = currentCall()!
        signal.addEventListener('abort', () => (told = signal.reason))
      }),
    { name: 'the printer', timeoutMs: 20, isFailure: () => false },
  )
  const error = await hang().catch((reason: unknown) => reason)
  expect(error).toMatchObject({
    code: 'timeout',
    outcome: 'unknown',
    message: 'the printer did not return in time',
  })
  expect(told).toBe(error)
})

test('each of two nested guards makes the attempts that its options allow', async () => {
  let calls = 0
  const inner = guard(
    () => {
      calls++
      return fails()
    },
    { attempts: 3 },
  )
  await expect(inner()).rejects.toThrow('down')
  expect(calls).toBe(3)
  calls = 0
  const outer = guard(() => inner(), { attempts: 2 })
  await expect(outer()).rejects.toThrow('down')
  expect(calls).toBe(6)
})

test('an inner call has at most the time that is left of the outer one', async () => {
  const inner = guard(() => currentCall()!.leftMs, { timeoutMs: 60_000 })
  const outer = guard(() => inner(), { timeoutMs: 1_000 })
  expect(await outer()).toBeLessThanOrEqual(1_000)
})

test('calls beyond `concurrency` wait, and calls beyond `waiting` are refused', async () => {
  const running: (() => void)[] = []
  const slow = guard(() => new Promise<void>((resolve) => running.push(resolve)), {
    concurrency: 1,
    waiting: 1,
  })
  const [first, second, third] = [slow(), slow(), slow()]
  await expect(third).rejects.toMatchObject({ code: 'overloaded', retryable: true })
  expect(running).toHaveLength(1)
  running.shift()!()
  await first
  await expect.poll(() => running.length).toBe(1)
  running.shift()!()
  await second
})

test('invalid options are refused when the guard is created', () => {
  const one = (): number => 1
  expect(() => guard(one, { timeoutMs: -1 })).toThrow('timeoutMs is -1: use a number of milliseconds above 0')
  expect(() => guard(one, { failureRate: 50 })).toThrow('use a fraction above 0 and up to 1, such as 0.5')
  expect(() => guard(one, { timeout: 5 } as object)).toThrow(DureError)
})

test('a guard with reportTo needs a name, and keeps working after its store is closed', async () => {
  const reportTo = new Dure(new ReferenceStore(new ReferenceModel()))
  expect(() => guard(fails, { reportTo })).toThrow('has no name')
  expect(() => guard(fails, { reportTo, name: 'My Bank' })).toThrow('the guard is called "My Bank"')
  expect(() => guard(fails, { reportTo: null as never, name: 'bank' })).toThrow('reportTo is null')
  await reportTo.close()
  const ask = guard(fails, { reportTo, name: 'bank', callsMin: 1 })
  await expect(ask()).rejects.toThrow('down')
  await expect(ask()).rejects.toThrow('bank failed too often')
})
