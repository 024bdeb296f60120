import { expect, test } from 'vitest'
import { overlappingLevel } from './levels.ts'
import { settingsOf } from './options.ts'

test.for([
  [{ copies: 3, write: 2, read: 2 }, 5, 'quorum'],
  [{ copies: 3, write: 3, read: 1 }, 5, 'one'],
  [{ copies: 3, write: 1, read: 1 }, 5, 'one'],
  [{ copies: 2, write: 1, read: 2 }, 2, 'quorum'],
  [{ copies: 2, write: 1, read: 2 }, 3, 'all'],
  [{ copies: 2, write: 2, read: 1 }, 3, 'quorum'],
  [{ copies: 4, write: 3, read: 2 }, 5, 'quorum'],
] as const)('%j on %i replicas reads at the level %s', ([options, replicas, level]) => {
  const settings = settingsOf({ endpoints: ['127.0.0.1:9042'], ...options })
  expect(overlappingLevel(settings, settings.levels!.read, replicas)).toBe(level)
})
