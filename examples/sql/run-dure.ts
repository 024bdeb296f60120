import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const command = fileURLToPath(new URL('bin/dure.js', import.meta.resolve('dure/package.json')))

/** Runs the `dure` command and returns its output. */
export async function runDure(args: readonly string[], variables: NodeJS.ProcessEnv): Promise<string> {
  const running = promisify(execFile)(process.execPath, [command, ...args], {
    env: { ...process.env, ...variables },
  })
  // After Ctrl-C, the command would keep trying to reach servers that have ended.
  const kill = (): void => void running.child.kill('SIGKILL')
  process.once('exit', kill)
  const { stdout, stderr } = await running.finally(() => process.off('exit', kill))
  return stdout + stderr
}
