import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'

const program = (event: string): string => `
  import { Tries } from '${new URL('./tries.ts', import.meta.url)}'
  import { nodeTime } from '${new URL('../../runtime/node/node-time.ts', import.meta.url)}'
  process.on('${event}', () => {})
  const [forgetful, careful] = [new Tries(nodeTime), new Tries(nodeTime)]
  const refuse = async (tries) => await tries.watch(Promise.reject(new Error('sold out')), {})
  refuse(forgetful)
  await Promise.allSettled([refuse(careful)])
  for (const tries of [forgetful, careful]) {
    console.log(await tries.finish().then(() => 'confirm', (error) => error.message))
    tries.close()
  }
  console.log(process.listenerCount('${event}'))
`

// A child process, because the test runner has its own listeners.
const run = (event: string) =>
  spawnSync(process.execPath, ['--input-type=module', '-e', program(event)], { encoding: 'utf8' })

test.for(['unhandledRejection', 'uncaughtException'])(
  'a refusal that reaches a listener for %s cancels only its own reservation',
  { timeout: 60_000 },
  (event) => expect(run(event).stdout).toMatch(/^sold out\nconfirm\n.*1/),
)

test('without such a listener, the rejection still ends the process', { timeout: 60_000 }, () => {
  expect(run('exit')).toMatchObject({
    status: 1,
    stdout: '',
    stderr: expect.stringContaining('Error: sold out'),
  })
})
