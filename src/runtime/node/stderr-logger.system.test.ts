import { afterEach, expect, test, vi } from 'vitest'
import { stderrLogger } from './stderr-logger.ts'

afterEach(() => void vi.useRealTimers())

test('a noisy worker is rate-limited without hiding the others, and the suppressed entries are counted', () => {
  vi.useFakeTimers()
  const lines: string[] = []
  const logger = stderrLogger((text) => lines.push(text.replace(/^\S+ /, '')))
  for (let i = 0; i < 100; i++) logger.warn({ event: 'job-failed', where: 'queue a' }, 'a')
  logger.warn({ event: 'job-failed', where: 'queue b' }, 'b')
  vi.advanceTimersByTime(60_000)
  logger.error({ event: 'job-failed', where: 'queue a' }, 'a')
  expect(lines).toEqual([
    ...Array(5).fill('dure warning: a\n'),
    expect.stringContaining('rate-limited'),
    'dure warning: b\n',
    expect.stringContaining('95 more "job-failed" entries'),
    'dure error: a\n',
  ])
})

test("an application's error is printed with its stack and cause, and cannot control the terminal", () => {
  const write = vi.fn()
  const err = new Error('declined', { cause: new Error('no funds') })
  stderrLogger(write).error({ event: 'dead-letter', err }, 'one\ntwo\x1b[2J')
  expect(write.mock.calls[0]![0]).toMatch(
    /one\n {2}two\uFFFD\[2J\n {2}Error: declined\n +at .*Caused by: Error: no funds/s,
  )
})
