import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const program = join(import.meta.dirname, '../../src/cli/main.ts')

test('dure node exits cleanly on SIGTERM during startup', async () => {
  const directory = temporaryDirectory('signals')
  const node = ['node', '--node-id', '1', '--cluster-id', 'demo', '--initialize', '--directory', directory]
  const addresses = ['--members', '1=127.0.0.1:0', '--http', '127.0.0.1:0']
  const child = spawn(process.execPath, [program, ...node, ...addresses], {
    stdio: ['ignore', 'ignore', 'pipe'],
    timeout: 20_000,
    killSignal: 'SIGKILL',
  })
  try {
    const exited = once(child, 'exit')
    const [line] = await once(child.stderr, 'data')
    expect(JSON.parse(String(line).split('\n')[0]!)).toMatchObject({ event: 'starting' })
    child.kill('SIGTERM')
    expect(await exited).toEqual([0, null])
  } finally {
    child.kill('SIGKILL')
  }
})
