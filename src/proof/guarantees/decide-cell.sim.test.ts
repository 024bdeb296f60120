import { expect, test } from 'vitest'
import { decideCell } from './decide-cell.ts'
import { kinds } from './kinds.ts'
import type { Finding } from './run-trial.ts'

const kindNamed = (name: string) => kinds.find((kind) => kind.name === name)!

test.for([
  ['W2 R2', 'cas-register', 'refused'],
  ['primary 2', 'watch', 'refused'],
  ['link newest', 'convergence', 'kept'],
  ['link newest', 'register', 'broken'],
] as const)('on %s, %s is %s', async ([name, level, outcome]) => {
  expect(await decideCell({ kind: kindNamed(name), level, seeds: 1 })).toMatchObject({
    outcome,
    isExpected: true,
  })
})

test('undecided runs do not count, and a cluster that fails is no counterexample', async () => {
  const after = (level: 'session' | 'register', ...outcomes: Finding['outcome'][]) =>
    decideCell({ kind: kindNamed('W2 R2'), level, seeds: 2 }, async () => ({
      outcome: outcomes.shift() ?? 'undecided',
    }))
  expect(await after('session', 'kept', 'undecided', 'kept')).toMatchObject({ runs: 3, isExpected: true })
  expect(await after('session', 'kept')).toMatchObject({ outcome: 'undecided', isExpected: false })
  expect(await after('session', 'kept', 'broken')).toMatchObject({ isExpected: false })
  expect(await after('register', 'failed')).toMatchObject({ isExpected: false })
})
