import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const command = fileURLToPath(new URL('bin/dure.js', import.meta.resolve('dure/package.json')))

/** Runs the `dure` command and returns its output. */
export async function runDure(args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [command, ...args])
  return stdout + stderr
}
