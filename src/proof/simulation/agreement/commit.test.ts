import { expect, test } from 'vitest'
import { type CommitFault, type CommitRun, runCommit } from './run-commit.ts'

const runs = (phases: 2 | 3, fault: CommitFault, remembers = true): CommitRun[] =>
  Array.from({ length: 40 }, (_, seed) => runCommit({ seed, phases, nodes: 4, fault, remembers }))

const disagreed = (all: readonly CommitRun[]) => all.filter(({ disagreement }) => disagreement !== undefined)
const blocked = (all: readonly CommitRun[]) => all.filter(({ blocked }) => blocked.length > 0)

test('two phases never disagree, and wait where the coordinator dies or cannot be reached', () => {
  for (const fault of ['none', 'participant dies', 'coordinator dies', 'network splits'] as const) {
    const all = runs(2, fault)
    expect(disagreed(all)).toEqual([])
    const mayWait = fault === 'coordinator dies' || fault === 'network splits'
    expect(blocked(all).length > 0, fault).toBe(mayWait)
  }
})

test('three-phase commit continues and agrees whichever node dies', () => {
  for (const fault of ['none', 'participant dies', 'coordinator dies'] as const) {
    const all = runs(3, fault)
    expect(disagreed(all)).toEqual([])
    expect(blocked(all)).toEqual([])
    expect(new Set(all.map(({ outcome }) => outcome))).toEqual(new Set(['committed', 'aborted']))
  }
})

test('three phases disagree when the network splits between the pre-commits', () => {
  const [first] = disagreed(runs(3, 'network splits'))
  expect(first?.disagreement?.map(({ decision }) => decision).sort()).toEqual(['aborted', 'committed'])
})

test('participants that forget their votes in a crash are convicted', () => {
  expect(disagreed(runs(2, 'participant dies', false))).not.toEqual([])
})
