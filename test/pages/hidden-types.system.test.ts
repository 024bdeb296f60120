import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readHiddenTypes } from './hidden-types.ts'

/** Types that programs never need to name. */
const ourOwn = [
  // The basis of `Cursor` and other branded types.
  'Branded',
  'Integer',
  'Specification',
  // An internal view of the types of `dure/crdt`, which only they can access.
  'View',
  // Only the runtime of `testDure` receives it.
  'SpanDescriptor',
  // Internal parts of the simulator, behind its exported types.

  'Incarnation',
  'Nemesis',
  'NemesisCounts',
  'ProcessClock',
  'SeededRandom',
  'SimulatedDisk',
  'SimulationEvent',
  // They appear only in the protected methods of `Raft`, which Dure's own nodes use.
  'ArchiveLimits',
  'PathState',
  // The internal interface through which multi-database transactions are prepared.
  'SqlBranches',
  // The internal representations of histories and model states.
  'IsolationArrays',
  'KnownOrder',
  'ElementSet',
  'Elements',
  'Grant',
  'GrownList',
  'Holder',
  'Registers',
]

test('every type in a public signature is exported', () => {
  const hidden = readHiddenTypes(join(import.meta.dirname, '../..'))
  expect(hidden.filter((each) => !ourOwn.includes(each.split(' ')[0]!))).toEqual([])
  // An empty list would mean that no types were read.
  expect(hidden.length).toBeGreaterThan(0)
})
