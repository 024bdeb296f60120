import { expect, test } from 'vitest'
import { readVirtualProject } from '../../../support/project/read-project.ts'
import { checkTestKinds } from './test-kinds.ts'

const check = (files: Record<string, string>): string[] => checkTestKinds(readVirtualProject(files))

test('a quick test or a simulation may not use a real clock, socket or process', () => {
  const files = {
    'src/a.sim.test.ts': `import { createServer } from 'node:net'`,
    'src/a.test.ts': `import { spawn } from 'node:child_process'`,
    'src/b.test.ts': `import { setTimeout as sleep } from 'node:timers/promises'`,
    'src/c.test.ts': 'setInterval(() => {}, 1)',
    'src/d.test.ts': 'performance.now()',
  }
  expect(check(files).map((problem) => problem.split(':')[0])).toEqual(Object.keys(files))
})

test('system tests, types, fake timers and event-loop iterations are allowed', () => {
  const files = {
    'src/a.system.test.ts': `import { createServer } from 'node:net'; performance.now()`,
    'src/a.test.ts': `import type { Server } from 'node:net'; import { setImmediate } from 'node:timers/promises'`,
    'src/b.test.ts': 'vi.useFakeTimers(); setTimeout(() => {}, 1)',
  }
  expect(check(files)).toEqual([])
})
