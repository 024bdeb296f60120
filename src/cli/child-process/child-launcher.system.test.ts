import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { skipWithout } from '../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { waitFor } from '../../proof/clusters/wait-for.ts'
import { canExitWithParent } from '../../runtime/node/platform/exit-with-parent.ts'
import { requireProgram } from './child-launcher.ts'

/** Starts a node, pauses it, prints its pid, and keeps running. */
const runner = (directory: string): string => `
  import { readFileSync } from 'node:fs'
  import { ChildLauncher } from ${JSON.stringify(new URL('./child-launcher.ts', import.meta.url).href)}
  const directory = ${JSON.stringify(directory)}
  const launcher = new ChildLauncher({
    bin: '/bin/sh',
    args: ['-c', 'echo $$; exec cat'],
    logDirectory: directory,
    dataDirectory: directory,
  })
  const node = launcher.start('n1', {
    line(pid) {
      node.pause()
      console.log(pid)
    },
    ended() {},
  })
`

test.runIf(canExitWithParent())('a paused node exits when its parent process is killed', async () => {
  const directory = temporaryDirectory('launcher')
  const child = spawn(process.execPath, ['--input-type=module-typescript', '-e', runner(directory)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  let said = ''
  child.stdout.on('data', (bytes: Buffer) => (said += bytes.toString()))
  const pid = await waitFor('a paused node', 10_000, async () => {
    const node = Number(said.trim())
    return node > 0 && stateOf(node) === 'T' ? node : undefined
  })
  child.kill('SIGKILL')
  await waitFor('its end', 10_000, async () => stateOf(pid) === undefined || undefined)
})

test('requireProgram searches PATH, and refuses a directory', () => {
  skipWithout('posix')
  const directory = temporaryDirectory('commands')
  expect(requireProgram('sh')).toMatch(/\/sh$/)
  expect(() => requireProgram('sh', directory)).toThrow('it is not in PATH')
  expect(() => requireProgram('./src')).toThrow('it is a directory')
})

/** The Linux process state, where T means stopped. Undefined for a missing or zombie process. */
function stateOf(pid: number): string | undefined {
  try {
    const state = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^.*\) /, '')[0]
    return state === 'Z' ? undefined : state
  } catch {
    return undefined
  }
}
