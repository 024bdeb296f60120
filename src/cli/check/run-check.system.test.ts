import { expect, test } from 'vitest'
import type { CheckJob } from './check-job.ts'
import { runCheck } from './run-check.ts'

const MIB = 2 ** 20

function job(history: string, memoryBytes: number, seconds = 60): CheckJob {
  return {
    input: { source: 'a pipe', chunks: [new TextEncoder().encode(history)], sizeBytes: 0 },
    format: 'json',
    request: { model: 'linearizable-counter' },
    limits: { memoryBytes, deadlineMs: Date.now() + seconds * 1_000 },
    threads: 1,
  }
}

const never = new AbortController().signal

/**
 * Builds a counter history that is slow to check. Its additions all have unknown outcomes, so the checker must search
 * their subsets for one that sums to the value that was read.
 */
function hard(adds: number): string {
  const events: object[] = []
  for (let i = 0; i < adds; i++)
    events.push({ process: i, type: 'invoke', f: 'add', value: 7 ** (1 + (i % 9)) + 3 * i })
  events.push({ process: adds, type: 'invoke', f: 'read', value: null })
  events.push({ process: adds, type: 'ok', f: 'read', value: 2 })
  return JSON.stringify(events)
}

test('running out of memory gives the verdict unknown', { timeout: 60_000 }, async () => {
  const many = Array.from(
    { length: 200_000 },
    (_, i) => `{"process":${i},"type":"invoke","f":"add","value":1}`,
  )
  // The checker thread gets a fixed memory allowance in addition to the requested limit. Pass a negative limit to
  // cancel most of that allowance, so that the thread runs out of memory.
  const { result, history } = await runCheck(job(many.join('\n'), -230 * MIB), never)
  expect(result).toMatchObject({
    verdict: 'unknown',
    summary: expect.stringContaining('The memory budget ran out'),
  })
  expect(history).toBeUndefined()
})

test('a history that does not fit the model is refused with its source and line', async () => {
  const text = [
    '{"process":0,"type":"invoke","f":"txn","value":[["append","x",1]]}',
    '{"process":0,"type":"ok","f":"txn","value":[["append","x",1]]}',
    '',
    '{"process":1,"type":"invoke","f":"txn","value":[["append","x",1]]}',
  ].join('\n')
  for (const [model, found] of [
    ['list-append', 'a second append of 1'],
    ['rw-register', 'an append'],
    ['isolation', 'an append'],
    ['register', 'the function txn'],
    ['long-fork', '\\['],
  ] as const) {
    const refused = runCheck({ ...job(text, 256 * MIB), request: { model } }, never)
    const source = 'a pipe'
    await expect(refused).rejects.toThrow(new RegExp(`^${source}, line \\d, event \\d: found ${found}`))
  }
})

test('reaching the time limit gives the verdict unknown', { timeout: 60_000 }, async () => {
  const { result } = await runCheck(job(hard(60), 256 * MIB, 1), never)
  expect(result).toMatchObject({
    verdict: 'unknown',
    summary: expect.stringContaining('the time limit was reached'),
  })
})

test('a check that ignores the time limit is terminated', { timeout: 60_000 }, async () => {
  const text = Array.from({ length: 200_000 }, (_, i) => `{"process":${i},"type":"invoke","f":"generate"}`)
  const late = { ...job(text.join('\n'), 256 * MIB, 0), request: { model: 'unique-ids' } }
  expect((await runCheck(late, never, { graceMs: 0 })).result).toMatchObject({
    verdict: 'unknown',
    summary: expect.stringContaining('The time budget ran out'),
  })
})

test('an interrupted check ends at once', { timeout: 60_000 }, async () => {
  const stop = new AbortController()
  const running = runCheck(job(hard(60), 256 * MIB), stop.signal)
  setTimeout(() => stop.abort(), 50)
  await expect(running).rejects.toMatchObject({ code: 'aborted' })
})
