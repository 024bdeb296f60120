import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { findPython } from '../../examples/polyglot/python-worker.ts'
import { hasPrerequisite } from '../suites/prerequisite.ts'

const hasPython = hasPrerequisite({
  name: 'Python',
  isPresent: findPython() !== undefined,
  remedy: 'apt-get install python3',
  requiredBy: 'DURE_REQUIRE_ENGINES',
})

const main = join(import.meta.dirname, '../../examples/polyglot/main.ts')
const run = (env: NodeJS.ProcessEnv = {}) =>
  promisify(execFile)(process.execPath, [main], { env: { ...process.env, FORCE_COLOR: '0', ...env } })

// On a busy machine a healthy worker can lose its lease too, so the number of attempts is not asserted.
test.runIf(hasPython)(
  'a job is finished once when its Python worker is killed or paused',
  { timeout: 180_000 },
  async () => {
    const { stdout } = await run()
    expect(stdout).toMatch(/python 2 +completion of top-up-3 refused: lease-lost/)
    expect(stdout).toMatch(/top-up-1 +\d+ +python 1 +\$10 +1\n/)
    expect(stdout).toMatch(/top-up-2 +\d+ +python 2 +\$20 +1\n/)
    expect(stdout).toMatch(/top-up-3 +\d+ +python 3 +\$40 +1\n/)
    expect(stdout).toContain('Alice has $90')
    expect(stdout).toContain('made 3 charges')
  },
)

test('without Python, the example says what to install', { timeout: 60_000 }, async () => {
  await expect(run({ PATH: import.meta.dirname })).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('needs Python 3.8 or later'),
  })
})
