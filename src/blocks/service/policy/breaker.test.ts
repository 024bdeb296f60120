import { expect, test } from 'vitest'
import { Breaker, type CallOutcome } from './breaker.ts'

function call(breaker: Breaker, nowMs: number, end: CallOutcome): boolean {
  const pass = breaker.enter(nowMs)
  if (pass !== 0) breaker.leave(pass, nowMs, end)
  return pass !== 0
}

function opened(nowMs = 0): Breaker {
  const breaker = new Breaker()
  for (let i = 0; i < 20; i++) call(breaker, nowMs, 'failure')
  return breaker
}

test('opens when half of at least 20 calls in ten seconds failed', () => {
  const breaker = new Breaker()
  for (let i = 0; i < 10; i++) call(breaker, i * 100, 'success')
  for (let i = 0; i < 9; i++) call(breaker, 1_000 + i, 'failure')
  expect(breaker.state).toBe('closed')
  call(breaker, 2_000, 'failure')
  expect(breaker.state).toBe('open')
  expect(call(breaker, 6_999, 'success')).toBe(false)
})

test('failures outside the window and aborted calls are not counted', () => {
  const breaker = new Breaker()
  for (let i = 0; i < 19; i++) call(breaker, 0, 'failure')
  for (let i = 0; i < 100; i++) call(breaker, 5_000, 'aborted')
  for (let i = 0; i < 19; i++) call(breaker, 10_000, 'failure')
  expect(breaker.state).toBe('closed')
  call(breaker, 10_000, 'failure')
  expect(breaker.state).toBe('open')
})

test('a half-open breaker admits three trial calls', () => {
  const breaker = opened()
  const passes = Array.from({ length: 20 }, () => breaker.enter(5_000))
  expect(passes.filter((pass) => pass !== 0)).toHaveLength(3)
  expect(breaker.state).toBe('half-open')
  for (const pass of passes) if (pass !== 0) breaker.leave(pass, 5_001, 'success')
  expect(breaker.state).toBe('closed')
})

test('each failed trial doubles the open period, up to a minute', () => {
  const breaker = opened()
  let nowMs = 0
  const restsMs: number[] = []
  for (let i = 0; i < 6; i++) {
    restsMs.push(breaker.openUntilMs - nowMs)
    nowMs = breaker.openUntilMs
    expect(call(breaker, nowMs, 'failure')).toBe(true)
  }
  expect(restsMs).toEqual([5_000, 10_000, 20_000, 40_000, 60_000, 60_000])
})

test('calls that started before the breaker opened do not affect the trials', () => {
  const breaker = new Breaker()
  const late = breaker.enter(0)
  for (let i = 0; i < 20; i++) call(breaker, 0, 'failure')
  const trial = breaker.enter(5_000)
  breaker.leave(late, 5_001, 'failure')
  expect(breaker.state).toBe('half-open')
  breaker.leave(trial, 5_002, 'failure')
  expect(breaker.state).toBe('open')
})

test('trial calls that are aborted or never finish do not keep the breaker half-open', () => {
  const breaker = opened()
  for (let i = 0; i < 10; i++) expect(call(breaker, 5_000, 'aborted')).toBe(true)
  for (let i = 0; i < 3; i++) breaker.enter(5_000)
  expect(breaker.enter(9_999)).toBe(0)
  for (let i = 0; i < 3; i++) call(breaker, 10_000, 'success')
  expect(breaker.state).toBe('closed')
})
