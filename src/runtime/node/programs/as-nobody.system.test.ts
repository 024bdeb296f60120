import { execFileSync } from 'node:child_process'
import { expect, onTestFinished, test, vi } from 'vitest'
import { asNobody, isRoot } from './as-nobody.ts'

test.runIf(isRoot)("a program that runs as nobody does not inherit root's secrets", () => {
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('API_KEY', 'secret')
  vi.stubEnv('LC_ALL', 'C')
  const variables = execFileSync(...asNobody('env', []), { encoding: 'utf8' })
  expect(variables).toContain('LC_ALL=C')
  expect(variables).not.toContain('API_KEY')
})
