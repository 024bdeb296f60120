import { expect } from 'vitest'
import { pairEvents } from '../../history/pair-events.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'

/**
 * The number of random histories on which each check is compared with its reference. For a longer run, set
 * `DURE_CHECK_HISTORIES=100000`.
 */
const HISTORIES = Number(process.env.DURE_CHECK_HISTORIES ?? 1_500)

/**
 * Asserts that a check and its slow, obviously correct reference agree on many tiny histories, and that both
 * verdicts occur often enough to be meaningful.
 */
export function expectAgreement(parts: {
  readonly history: (seed: number) => RecordedHistory
  readonly check: (history: RecordedHistory) => unknown
  readonly slow: (operations: readonly RecordedOperation[], history: RecordedHistory) => unknown
}): void {
  const answers = new Map<string, number>()
  for (let seed = 0; seed < HISTORIES; seed++) {
    const history = parts.history(seed)
    const found = JSON.stringify(parts.check(history))
    const right = JSON.stringify(parts.slow(pairEvents(history), history))
    if (found !== right) expect.fail(`seed ${seed}: found ${found}, but ${right} is right\n${show(history)}`)
    answers.set(right, (answers.get(right) ?? 0) + 1)
  }
  const rarest = answers.size < 2 ? 0 : Math.min(...[...answers.values()].sort((a, b) => b - a).slice(0, 2))
  expect(rarest, `the answers were ${JSON.stringify([...answers])}`).toBeGreaterThan(HISTORIES / 100)
}

function show(history: RecordedHistory): string {
  return history.events
    .map(({ index, process, type, f, value }) => `${index} ${process} ${type} ${f} ${JSON.stringify(value)}`)
    .join('\n')
}
