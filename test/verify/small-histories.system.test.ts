import { join } from 'node:path'
import { expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { readHistory } from '../../src/proof/files/read-history.ts'
import { type CheckHistoryOptions, checkHistory } from '../../src/proof/verify/check-history.ts'
import type { CheckResult } from '../../src/proof/verify/verdict/verdict.ts'

const pathOf = (file: string): string => join(import.meta.dirname, 'histories', file)
const check = (file: string, options: CheckHistoryOptions): CheckResult =>
  checkHistory(readHistory(pathOf(file)), options)

test.each([
  ['stale-read.jsonl', 'strict-serializable', 'G-single-item-realtime'],
  ['crossed-reads.edn', 'strict-serializable', 'fractured-read-process'],
  ['aborted-after-own-write.jsonl', 'read-committed', 'G1a'],
])('registers in %s are not %s: %s', (file, consistency, anomaly) => {
  const { verdict, anomalies } = check(file, { model: 'rw-register', consistency })
  expect(verdict).toBe('invalid')
  expect(anomalies.map(({ name }) => name)).toContain(anomaly)
})

test.each([
  [
    'steps-left-out.jsonl',
    'list-append',
    'line 4, event 3: found ["append", "y", 1] as step 1 of the answer',
  ],
  [
    'steps-changed.jsonl',
    'list-append',
    'line 4, event 3: found ["append", "x", [1]] as step 1 of the answer',
  ],
  ['keys-lost.edn', 'register', 'line 2, event 1: found nil, expected a pair of a key and a value'],
  ['index-per-process.edn', 'rw-register', 'If each process counts its own, leave the indexes out'],
])('%s is refused as %s: %s', (file, model, message) => {
  expect(() => check(file, { model })).toThrow(message)
})

test.each([
  ['history-spaces.txt', 'valid', { model: 'cas-register' }],
  ['log-with-blanks.log', 'valid', { model: 'cas-register' }],
  ['add-only.jsonl', 'unknown', { model: 'counter' }],
  // Responses without invocations, in which two transactions read from each other.
  ['ok-only.edn', 'invalid', { model: 'list-append', consistency: 'read-committed' }],
  ['ok-only.edn', 'valid', { model: 'list-append', consistency: 'read-uncommitted' }],
  // Each of two transactions missed what the other wrote.
  ['sessions-plume.txt', 'invalid', {}],
  ['sessions-plume.txt', 'valid', { consistency: 'snapshot-isolation' }],
])('%s is parsed, and is %s with the options %j', (file, verdict, options) => {
  expect(check(file, options).verdict).toBe(verdict)
})

test('a history that is grouped by client is reported because its timestamps contradict its order', async () => {
  const path = pathOf('clients-one-after-the-other.jsonl')
  const { stdout } = await runInProcess(['check', path, '--model', 'register'])
  expect(stdout.replace(/\s+/g, ' ')).toContain(
    'The timestamps of the events contradict their order in the file',
  )
})
