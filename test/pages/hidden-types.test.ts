import { join } from 'node:path'
import { expect, test } from 'vitest'
import { readHiddenTypes } from './hidden-types.ts'

/** Programs need no word for these. */
const ourOwn = [
  // Of which `Cursor` and other names are made.
  ...['Branded', 'Integer', 'Specification'],
  // What the types of `dure/crdt` look through; only they can reach it.
  'View',
  // Only the runtime of `testDure` receives it.
  'SpanDescriptor',
  // It stands for the type that it is given.
  'NotInferred',
  // Parts of the simulated world that do the work of those with a name.
  ...[
    'Incarnation',
    'Nemesis',
    'NemesisCounts',
    'ProcessClock',
    'SeededRandom',
    'SimulatedDisk',
    'SimulationEvent',
  ],
  // How transactions over several databases prepare them.
  'SqlBranches',
  // What histories and the states of models are inside.
  ...['IsolationArrays', 'KnownOrder'],
  ...['ElementSet', 'Elements', 'Grant', 'GrownList', 'Holder', 'Registers'],
]

test('a program can name every type that the package speaks of', () => {
  const hidden = readHiddenTypes(join(import.meta.dirname, '../..'))
  expect(hidden.filter((each) => !ourOwn.includes(each.split(' ')[0]!))).toEqual([])
  // An empty list would say that nothing was read.
  expect(hidden.length).toBeGreaterThan(0)
})
